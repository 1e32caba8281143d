package scan

import (
	"bytes"
	"container/heap"
	"sort"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// HeadBytes bounds what a merge keeps of the next keys of all slots together,
	// beside one key for each.
	HeadBytes = 8 << 20
	// slotBytes bounds what it keeps of one slot.
	slotBytes = 64 << 10
	// entryOverhead is what a key costs in a head beside its bytes.
	entryOverhead = 32
	headOverhead  = 144
)

// merge walks the keys of many slots in the order of the keys.
type merge struct {
	spec    *Spec
	probe   *probe
	pass    *pass // finds the slots that hold keys, as long as heads are missing
	ahead   parts // that no pass has looked at yet
	width   int   // slots in all parts
	heads   heads
	bytes   int  // of all heads
	bound   int  // of all heads together
	values  bool // heads hold the values that fit
	scratch head // in which a head is filled
	found   entry
	from    *head // of found
	last    []byte
}

func newMerge(spec *Spec, p *probe, of parts) *merge {
	m := &merge{spec: spec, probe: p, ahead: of, width: of.slots(), bound: HeadBytes}
	m.heads = newHeads(spec)
	m.nextPass()
	return m
}

// nextPass begins to look for the heads of the next part, or to merge if there is none.
func (m *merge) nextPass() {
	if len(m.ahead) == 0 {
		m.pass = nil
		heap.Init(&m.heads)
		return
	}
	m.pass, m.ahead = newPass(m.spec, m.probe, m.ahead[0].Slots), m.ahead[1:]
}

func (m *merge) done() bool  { return m.pass == nil && len(m.heads.all) == 0 }
func (m *merge) key() []byte { return m.last }
func (m *merge) held() int   { return m.bytes }
func (m *merge) narrowed()   {} // step passes over the keys that are no longer in the range

func (m *merge) item(i *Item, withValue bool) error {
	i.Version, i.Expires, i.Ephemeral = m.found.version, m.found.expires, m.found.ephemeral
	if i.Collection = m.found.collection; !withValue && !i.Collection {
		return nil
	}
	if m.found.hasValue {
		i.Value = m.from.buf[m.found.to:m.found.end]
		return nil
	}
	m.probe.bound(m.probe.parts.hull(), span{}) // The key is live, so narrower bounds would save nothing.
	at, err := m.probe.seek(m.from.slot, m.last, false)
	if err != nil {
		return err
	}
	if slot, key, isData := m.probe.key(); !at || !isData || slot != m.from.slot || !bytes.Equal(key, m.last) {
		return kverr.New(kverr.Internal, "a key disappeared from the read view")
	}
	raw, err := m.probe.at.ValueAndErr()
	if err != nil {
		return err
	}
	v, err := state.DecodeValue(raw)
	i.Value = v.Data
	return err
}

// step gives out the next key, or makes one step towards having all heads.
func (m *merge) step() (bool, error) {
	m.last = nil
	if m.pass != nil {
		return false, m.gather()
	}
	if len(m.heads.all) == 0 {
		return false, nil
	}
	h := m.heads.all[0].head
	if h.next == len(h.entries) {
		return false, m.refill(h)
	}
	m.found, m.from = h.entries[h.next], h
	if key := h.first(); m.spec.span().has(key) {
		m.last = key
	}
	h.next++
	switch {
	case h.next < len(h.entries):
		m.heads.fixFirst()
	case !h.more:
		m.drop(h)
	}
	// With nothing left of it and more to come it stays first, and is refilled in the
	// next step: until then the key given out must stay where it is.
	return m.last != nil, nil
}

// gather looks for the next slot with keys and makes its head.
func (m *merge) gather() error {
	found, err := m.pass.step()
	if err != nil {
		return err
	}
	if found {
		h := &head{slot: m.pass.slot}
		if err := m.fill(h, m.pass.in, m.pass.last, m.pass.value); err != nil {
			return err
		}
		m.heads.Push(h)
		m.pass.leave()
		m.trim()
	}
	if m.pass.done() {
		m.nextPass()
	}
	return nil
}

// trim drops heads that a limit puts out of reach: k keys come from the k slots with the first heads.
// That does not hold in a listing, where one item may stand for the keys of many slots.
func (m *merge) trim() {
	keep := m.spec.Limit
	if keep == 0 || len(m.spec.Separator) > 0 || uint64(len(m.heads.all))/2 < keep {
		return
	}
	sort.Sort(&m.heads)
	for uint64(len(m.heads.all)) > keep {
		m.bytes -= m.heads.Pop().(*head).bytes
	}
}

// refill reads on in a slot whose keys are used up.
func (m *merge) refill(h *head) (err error) {
	in := m.spec.span().after(h.first(), m.spec.Reverse)
	m.probe.bound(shardmap.Arc{From: h.slot, To: h.slot + 1}, in)
	var at bool
	if m.spec.Reverse {
		at, err = m.probe.seek(h.slot, in.to, true)
	} else {
		at, err = m.probe.seek(h.slot, in.from, false)
	}
	if err != nil {
		return err
	}
	for at {
		var value state.Value
		k, inside, err := m.look(h.slot, in)
		if err != nil {
			return err
		}
		if !inside {
			break
		}
		if value, err = m.probe.value(); err != nil {
			return err
		}
		if !m.probe.expired(&value) {
			if err := m.fill(h, in, k, value); err != nil {
				return err
			}
			m.heads.fixFirst()
			return nil
		}
		if at, err = m.probe.move(m.spec.Reverse); err != nil {
			return err
		}
	}
	m.drop(h)
	return nil
}

// look is the user's key at the cursor, if it is one of the span.
func (m *merge) look(slot shardmap.Slot, in span) (key []byte, inside bool, err error) {
	of, key, isData := m.probe.key()
	if !isData || of != slot || !in.has(key) {
		return nil, false, nil
	}
	return key, true, nil
}

// fill puts the key at the cursor, which is not due, and those that follow it into
// the head, up to its share.
func (m *merge) fill(h *head, in span, key []byte, value state.Value) error {
	m.bytes -= h.bytes
	most, share, read := m.readAhead(h), min(slotBytes, m.bound/m.slots()), &m.scratch
	read.entries, read.buf, h.more = read.entries[:0], read.buf[:0], true
	for {
		size := entryOverhead + len(key) + len(value.Data)
		fits := m.values && headOverhead+read.size()+size <= share
		if m.values && !fits && len(read.entries) > 0 {
			break // it is the first of the next fill
		}
		read.add(key, &value, fits)
		if len(read.entries) == most || read.size() >= share || m.values && !fits {
			break
		}
		inside, err := m.onward(h, in, &key, &value)
		if err != nil {
			return err
		}
		if !inside {
			h.more = false
			break
		}
	}
	h.copyFrom(read)
	m.bytes += h.bytes
	return nil
}

// readAhead is how many keys the next fill of a head may read, or 0 for its whole share. A scan with a
// limit or a separator may never need them, so it begins with one key and doubles from there.
func (m *merge) readAhead(h *head) int {
	if m.spec.Limit == 0 && len(m.spec.Separator) == 0 {
		return 0
	}
	return max(1, 2*len(h.entries))
}

// onward goes to the next key of the span that is not due.
func (m *merge) onward(h *head, in span, key *[]byte, value *state.Value) (inside bool, err error) {
	for {
		at, err := m.probe.move(m.spec.Reverse)
		if err != nil || !at {
			return false, err
		}
		if *key, inside, err = m.look(h.slot, in); err != nil || !inside {
			return false, err
		}
		if *value, err = m.probe.value(); err != nil {
			return false, err
		}
		if !m.probe.expired(value) {
			return true, nil
		}
	}
}

// slots is over how many slots the room for heads is shared: those that have one,
// or, while that is not known, all. It only falls, so no head has more than a
// share of what is shared now.
func (m *merge) slots() int {
	if m.pass != nil {
		return m.width
	}
	return max(1, len(m.heads.all))
}

// drop takes the first head out: its slot has no more.
func (m *merge) drop(h *head) {
	heap.Pop(&m.heads)
	m.bytes -= h.bytes
}
