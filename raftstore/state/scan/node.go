package scan

import (
	"sort"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the scan of several shards in one view of a node.

// Part is slots of one shard.
type Part struct {
	Slots shardmap.Arc
	// Now is the shard time by which keys are due.
	Now uint64
	// Indexed says that the index has an entry for every key of the slots.
	Indexed bool
}

// NodeCursors are positions in one view of a node's store.
type NodeCursors struct {
	Data DataCursor
	// Index is needed only if a part is indexed.
	Index IndexCursor
	// Rows is optional.
	Rows Rows
	// Prefetch, if set, reads data keys concurrently, so that their lookups do not wait for the disk in turn.
	Prefetch func(keys [][]byte)
}

// Rows caches the values that stored keys have in the view. They may be due.
type Rows interface {
	// Get returns a value, whose data is appended to buf only with withData. hit makes the row stay longer.
	Get(slot shardmap.Slot, key, buf []byte, withData, hit bool) (v state.Value, known bool)
	// Add offers a value that was read from the view.
	Add(slot shardmap.Slot, key []byte, v state.Value)
}

// DataCursor is a Cursor that can also look up single keys.
type DataCursor interface {
	Cursor
	// Find goes to exactly this key and reports whether it exists. The next move must be a seek.
	Find(key []byte) bool
}

// IndexCursor is a position among the users' keys that the index names, whose data may not exist. Its
// methods are like those of a Cursor, except that SeekLT of an empty key goes to the last one.
type IndexCursor interface {
	SeekGE(key []byte) bool
	SeekLT(key []byte) bool
	Next() bool
	Prev() bool
	Key() []byte
	Error() error
}

// NewNode begins a scan in key order of parts that are sorted and disjoint. The spec must have passed
// Validate. Its Shard, Slots, Order and Now are not used.
func NewNode(spec Spec, of []Part, at NodeCursors) *Scan {
	spec.Order = ByKey
	s := newScan(spec, of, at.Data)
	if len(of) == 1 && of[0].Slots.Len() == 1 { // one slot is in key order already
		s.walk = newPass(&s.spec, &s.probe, of[0].Slots)
		return s
	}
	s.useIndex(at)
	return s
}

// NewNodeBySlot is NewNode for slot order.
func NewNodeBySlot(spec Spec, of []Part, at NodeCursors) *Scan {
	spec.Order = BySlot
	s := newScan(spec, of, at.Data)
	if len(of) == 0 {
		s.walk, s.done = new(pass), true
		return s
	}
	s.walk = newPass(&s.spec, &s.probe, s.probe.parts.hull())
	return s
}

// useIndex walks the index for the parts that it covers, and merges the others.
func (s *Scan) useIndex(at NodeCursors) {
	others := s.probe.parts.unindexed()
	if len(others) == len(s.probe.parts) {
		s.walk = newMerge(&s.spec, &s.probe, others)
		return
	}
	s.index = &indexWalk{spec: &s.spec, probe: &s.probe, at: at, slots: s.probe.parts.slots()}
	if s.walk = s.index; len(others) > 0 {
		s.walk = newUnion(&s.spec, s.index, newMerge(&s.spec, &s.probe, others))
	}
}

// chooseWalk changes between the index and a merge after a step.
func (s *Scan) chooseWalk(found bool) {
	switch {
	case s.done:
	case s.loan != nil:
		s.reviewLoan(found)
	case s.index == nil:
	case s.mergeIsCheaper():
		if !s.mergeValues() {
			s.leaveIndex()
		}
	case s.index.misses > longScan*uint64(s.index.slots):
		s.mergeValues()
	}
}

// entriesPerSeek is about how many index entries can be passed over in the time of one seek.
const entriesPerSeek = 16

// mergeIsCheaper reports whether the index has cost more seeks than starting a merge does, which is
// one per slot, for work that a merge does not have. That is passing over the keys of other slots,
// and looking up uncached keys whose values are not wanted.
func (s *Scan) mergeIsCheaper() bool {
	slots, extra := uint64(s.index.slots), s.index.foreign/entriesPerSeek
	mayGoFar := s.spec.Limit == 0 || s.left > slots
	if mayGoFar && !s.spec.wantsValues() && len(s.spec.Separator) == 0 {
		extra += s.index.misses
	}
	return extra > slots
}

// leaveIndex continues the scan as a merge of all its slots, in the same view.
func (s *Scan) leaveIndex() *merge {
	s.done = !s.spec.skipPast(s.last)
	m := newMerge(&s.spec, &s.probe, s.probe.parts)
	s.index, s.walk = nil, m
	return m
}

func (s *Spec) wantsValues() bool { return !s.KeysOnly && !s.CountOnly }

// parts are sorted and disjoint.
type parts []Part

// search returns the index of the first part that ends behind a slot.
func (ps parts) search(slot shardmap.Slot) int {
	return sort.Search(len(ps), func(i int) bool { return ps[i].Slots.To > slot })
}

// find returns the part that has a slot, or nil.
func (ps parts) find(slot shardmap.Slot) *Part {
	i := ps.search(slot)
	if i == len(ps) || ps[i].Slots.From > slot {
		return nil
	}
	return &ps[i]
}

// nearest returns the first slot of any part from this one on, in the direction of a scan. It requires a
// slot within the hull.
func (ps parts) nearest(slot shardmap.Slot, reverse bool) shardmap.Slot {
	i := ps.search(slot)
	switch {
	case ps[i].Slots.Contains(slot):
		return slot
	case reverse:
		return ps[i-1].Slots.To - 1
	}
	return ps[i].Slots.From
}

// hull returns the slots from the first part to the last.
func (ps parts) hull() shardmap.Arc {
	return shardmap.Arc{From: ps[0].Slots.From, To: ps[len(ps)-1].Slots.To}
}

func (ps parts) slots() (n int) {
	for i := range ps {
		n += ps[i].Slots.Len()
	}
	return n
}

func (ps parts) unindexed() (some parts) {
	for _, p := range ps {
		if !p.Indexed {
			some = append(some, p)
		}
	}
	return some
}
