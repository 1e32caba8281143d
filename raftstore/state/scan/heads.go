package scan

import (
	"bytes"
	"container/heap"
	"encoding/binary"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// head is the next keys of one slot, first to come first.
type head struct {
	slot    shardmap.Slot
	entries []entry
	buf     []byte // the keys and values
	next    int    // of entries
	more    bool   // the slot may hold more
	bytes   int    // what it is charged with
}

type entry struct {
	from, to, end                   uint32 // the key and the value in buf
	hasValue, ephemeral, collection bool
	version, expires                uint64
}

func (h *head) size() int { return len(h.buf) + len(h.entries)*entryOverhead }

func (h *head) add(key []byte, v *state.Value, withValue bool) {
	from := len(h.buf)
	if h.buf = append(h.buf, key...); withValue {
		h.buf = append(h.buf, v.Data...)
	}
	h.entries = append(h.entries, entry{
		from: uint32(from), to: uint32(from + len(key)), end: uint32(len(h.buf)),
		hasValue: withValue, ephemeral: v.Ephemeral, collection: v.Collection, version: v.Version, expires: v.Expires,
	})
}

// copyFrom replaces the keys. It allocates no more than they need, which appending would.
func (h *head) copyFrom(other *head) {
	if cap(h.buf) < len(other.buf) || cap(h.entries) < len(other.entries) {
		h.buf, h.entries = make([]byte, 0, len(other.buf)), make([]entry, 0, len(other.entries))
		h.bytes = headOverhead + other.size()
	}
	h.buf, h.entries, h.next = append(h.buf[:0], other.buf...), append(h.entries[:0], other.entries...), 0
}

// first is the next key, or, when they are used up, the one before: what follows
// it in its slot is not known yet.
func (h *head) first() []byte {
	e := &h.entries[min(h.next, len(h.entries)-1)]
	return h.buf[e.from:e.to]
}

// heads is a heap by the next key.
type heads struct {
	all     []abbreviated
	reverse bool
	common  int // length of the prefix that all keys of the range share
}

// abbreviated is a head with the bytes of its next key that follow the common prefix. They decide
// most comparisons, which would otherwise miss the CPU's caches three times for each head.
type abbreviated struct {
	words [5]uint64 // enough for siblings under a UUID
	head  *head
}

func newHeads(spec *Spec) heads {
	hs := heads{reverse: spec.Reverse}
	for hs.common < min(len(spec.From), len(spec.To)) && spec.From[hs.common] == spec.To[hs.common] {
		hs.common++
	}
	return hs
}

func (hs *heads) abbreviate(h *head) abbreviated {
	a := abbreviated{head: h}
	var b [8 * len(a.words)]byte
	copy(b[:], h.first()[hs.common:])
	for i := range a.words {
		a.words[i] = binary.BigEndian.Uint64(b[8*i:])
	}
	return a
}

// fixFirst restores the order after the next key of the first head has changed.
func (hs *heads) fixFirst() {
	hs.all[0] = hs.abbreviate(hs.all[0].head)
	heap.Fix(hs, 0)
}

func (hs *heads) Len() int { return len(hs.all) }

func (hs *heads) Less(i, j int) bool {
	a, b := &hs.all[i], &hs.all[j]
	if hs.reverse {
		a, b = b, a
	}
	for i := range a.words {
		if a.words[i] != b.words[i] {
			return a.words[i] < b.words[i]
		}
	}
	return bytes.Compare(a.head.first(), b.head.first()) < 0
}

func (hs *heads) Swap(i, j int) { hs.all[i], hs.all[j] = hs.all[j], hs.all[i] }

func (hs *heads) Push(x any) { hs.all = append(hs.all, hs.abbreviate(x.(*head))) }

func (hs *heads) Pop() any {
	n := len(hs.all) - 1
	h := hs.all[n].head
	hs.all[n].head = nil
	hs.all = hs.all[:n]
	return h
}
