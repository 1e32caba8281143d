package watchhub

import (
	"bytes"
	"math/bits"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// changeOverhead is what a change takes in memory beside its key and value.
const changeOverhead = 128

// set is the changes of one version while they are dispatched. It computes what streams have in
// common only once. Bitsets and hits refer to its changes in key order.
type set struct {
	changes []state.Change
	slots   shardmap.Arc // of the shard
	order   []int        // indexes of changes, sorted by key
	keys    [][]byte     // in that order
	flushes bool         // some are of the kind ChangeFlush

	slotOf []shardmap.Slot // in that order; empty until it is needed
	masks  map[maskKey]bitset
	wire   [details]wireForm
}

type maskKey struct {
	slots shardmap.Arc
	kinds Kinds
}

// wireForm has the messages that streams share.
type wireForm struct {
	changes []*kvv1.Change
	whole   *kvv1.ChangeSet
	bytes   int // of whole
}

// cutVersion divides changes after the last one that has the version of the first.
func cutVersion(changes []state.Change) (first, rest []state.Change) {
	n := 1
	for n < len(changes) && changes[n].Version == changes[0].Version {
		n++
	}
	return changes[:n], changes[n:]
}

func (s *set) reset(changes []state.Change, slots shardmap.Arc) {
	clear(s.keys)
	clear(s.masks)
	*s = set{changes: changes, slots: slots, order: s.order[:0], keys: s.keys[:0], slotOf: s.slotOf[:0], masks: s.masks}
	for i := range changes {
		s.order = append(s.order, i)
		s.flushes = s.flushes || changes[i].Kind == state.ChangeFlush
	}
	slices.SortFunc(s.order, func(a, b int) int { return bytes.Compare(changes[a].Key, changes[b].Key) })
	for _, i := range s.order {
		s.keys = append(s.keys, changes[i].Key)
	}
}

func (s *set) version() uint64 { return s.changes[0].Version }

// mask returns the changes that are in some slots and of some kinds.
func (s *set) mask(slots shardmap.Arc, kinds Kinds) bitset {
	key := maskKey{slots, kinds}
	if mask, ok := s.masks[key]; ok {
		return mask
	}
	mask := bitset(nil).cleared(len(s.keys))
	for rank, i := range s.order {
		if kinds.has(s.changes[i].Kind) && (slots == s.slots || slots.Contains(s.slot(rank))) {
			mask[rank/64] |= 1 << (rank % 64)
		}
	}
	s.masks[key] = mask
	return mask
}

func (s *set) slot(rank int) shardmap.Slot {
	for len(s.slotOf) <= rank {
		s.slotOf = append(s.slotOf, shardmap.SlotOf(s.keys[len(s.slotOf)]))
	}
	return s.slotOf[rank]
}

// message returns the wanted changes in their original order, and their size in memory.
func (s *set) message(wanted bitset, d detail) (*kvv1.ChangeSet, int) {
	form := &s.wire[d]
	count := wanted.count()
	if count == len(s.changes) && form.whole != nil {
		return form.whole, form.bytes
	}
	if form.changes == nil {
		form.changes = make([]*kvv1.Change, len(s.changes))
	}
	picked := s.indexes(wanted, make([]int, 0, 8))
	m, size := &kvv1.ChangeSet{Version: s.version(), Changes: make([]*kvv1.Change, count)}, 0
	if txn := s.changes[picked[0]].Txn; txn != nil {
		m.TxnId, m.TxnSlots = txn.Attempt[:], uint32(txn.Slots)
	}
	for n, i := range picked {
		if form.changes[i] == nil {
			form.changes[i] = wireChange(&s.changes[i], d)
		}
		m.Changes[n] = form.changes[i]
		size += changeOverhead + len(m.Changes[n].Key) + len(m.Changes[n].Value)
		if p := m.Changes[n].Previous; p != nil {
			size += changeOverhead + len(p.Value)
		}
	}
	if count == len(s.changes) {
		form.whole, form.bytes = m, size
	}
	return m, size
}

// mixesTxns reports whether no single transaction ID fits all wanted changes.
func (s *set) mixesTxns(wanted bitset) bool {
	picked := s.indexes(wanted, make([]int, 0, 8))
	return slices.ContainsFunc(picked, func(i int) bool {
		first, other := s.changes[picked[0]].Txn, s.changes[i].Txn
		return first != other && (first == nil || other == nil || *first != *other)
	})
}

// indexes fills an empty slice with the positions of the wanted changes in their original order.
func (s *set) indexes(wanted bitset, picked []int) []int {
	for i, word := range wanted {
		for ; word != 0; word &= word - 1 {
			picked = append(picked, s.order[i*64+bits.TrailingZeros64(word)])
		}
	}
	slices.Sort(picked)
	return picked
}

func wireChange(c *state.Change, d detail) *kvv1.Change {
	m := &kvv1.Change{Kind: kvv1.ChangeKind(c.Kind), Key: c.Key, ExpiresUs: c.Expires, Ephemeral: c.Ephemeral}
	needed := withValues
	if c.Kind == state.ChangeCollection {
		_, patch := collection.CutRename(c.Value)
		needed, m.CollectionType = withPatches, kvv1.CollectionType(collection.TypeOfPatch(patch))
	}
	if d&needed != 0 {
		m.Value = c.Value
	}
	if p := c.Previous; p != nil && d&withPrevious != 0 {
		m.Previous = &kvv1.Previous{Found: p.Version != 0, Value: p.Data, Version: p.Version, ExpiresUs: p.Expires, Ephemeral: p.Ephemeral}
	}
	return m
}

// bitset makes the work for one watch and a large write a few word operations.
type bitset []uint64

// cleared returns an empty bitset of n bits, in the memory of b if that suffices.
func (b bitset) cleared(n int) bitset { return append(b[:0], make(bitset, (n+63)/64)...) }

// include sets the bits in [from, to) that mask has, and returns their number.
func (b bitset) include(mask bitset, from, to int) (count int) {
	first, last := from/64, (to-1)/64
	for i := first; i <= last; i++ {
		word := mask[i]
		if i == first {
			word &= ^uint64(0) << (from % 64)
		}
		if i == last {
			word &= ^uint64(0) >> (63 - (to-1)%64)
		}
		b[i] |= word
		count += bits.OnesCount64(word)
	}
	return count
}

func (b bitset) count() (n int) {
	for _, word := range b {
		n += bits.OnesCount64(word)
	}
	return n
}
