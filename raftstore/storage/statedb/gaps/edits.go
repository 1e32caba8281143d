package gaps

import (
	"encoding/binary"
	"iter"
	"sync"
)

// edit is something that a view has learned about a span.
type edit struct {
	span
	kind editKind
}

type editKind uint8

const (
	keySet     editKind = iota
	keyDeleted          // one tombstone only extends a gap
	gapFound
)

// edits are packed into bytes, so that noting a write costs no allocation. Each has its kind, the start of
// its span if it is a gap, and the end of its span. The end of a key's span also tells the start.
type edits []byte

func (e *edits) addKey(kind editKind, key []byte) {
	packed := binary.AppendUvarint(append(*e, byte(kind)), uint64(len(key)+1))
	*e = append(append(packed, key...), 0)
}

func (e *edits) addGap(gap span) {
	packed := append(*e, byte(gapFound))
	packed = append(binary.AppendUvarint(packed, uint64(len(gap.from))), gap.from...)
	*e = append(binary.AppendUvarint(packed, uint64(len(gap.to))), gap.to...)
}

// all yields edits whose spans alias e.
func (e edits) all() iter.Seq[edit] {
	return func(yield func(edit) bool) {
		for rest := e; len(rest) > 0; {
			next := edit{kind: editKind(rest[0])}
			next.to, rest = rest[1:].firstBound()
			if next.kind == gapFound {
				next.from = next.to
				next.to, rest = rest.firstBound()
			} else {
				next.from = next.to[:len(next.to)-1]
			}
			if !yield(next) {
				return
			}
		}
	}
}

func (e edits) firstBound() (bound []byte, rest edits) {
	length, n := binary.Uvarint(e)
	end := n + int(length)
	return e[n:end], e[end:]
}

// maxSpareBytes is the largest buffer of edits that is reused.
const maxSpareBytes = 1 << 20

var spareEdits = sync.Pool{New: func() any { return new(edits) }}

func (e *edits) release() {
	if cap(*e) <= maxSpareBytes {
		*e = (*e)[:0]
		spareEdits.Put(e)
	}
}
