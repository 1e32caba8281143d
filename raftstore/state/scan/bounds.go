package scan

import (
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Bounder is a Cursor that is cheaper if it knows where a read ends. Otherwise it would find that out only
// at the next live key, after all deleted ones before that.
type Bounder interface {
	// Bound hides the keys outside of [from, to), except from Find. The next move is a seek, and the slices
	// stay as they are until the next call.
	Bound(from, to []byte)
}

// bound limits the cursor to what lies between the start of a span in the first of some slots and its end
// in the last one.
func (p *probe) bound(slots shardmap.Arc, in span) {
	if p.bounder == nil {
		return
	}
	buf := p.bounds[:0]
	if buf == nil {
		buf = make([]byte, 0, boundsOverhead+len(in.from)+len(in.to))
	}
	buf = appendStored(buf, slots.From, p.db.Prefix(in.from), in.from)
	split, last := len(buf), slots.To-1
	switch {
	case len(in.to) > 0:
		buf = appendStored(buf, last, p.db.Prefix(in.to), in.to)
	case p.db.End() != "":
		buf = appendStored(buf, last, p.db.End(), nil)
	default:
		buf = state.AppendDataEnd(buf, last)
	}
	p.bounds = buf
	p.bounder.Bound(buf[:split], buf[split:])
}

// boundsOverhead is room for what precedes the user's keys in both bounds.
const boundsOverhead = 48

// appendStored appends the data key of the stored key that consists of prefix and key.
func appendStored(dst []byte, slot shardmap.Slot, prefix string, key []byte) []byte {
	return append(append(state.DataKey(dst, slot, nil), prefix...), key...)
}
