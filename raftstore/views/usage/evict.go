package usage

import (
	"cmp"
	"container/heap"
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/eviction"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// This file evicts the keys of a quota that expire soonest. Each slot has an expiration index for all
// prefixes. The meter remembers where the quota's first entry may be in each, and merges them from there.

const (
	// One call of Evict removes at most maxVictims keys, and reads for at most maxSteps steps.
	maxVictims = 2048
	maxSteps   = 64
	// asideFor is how long a key that could not be removed is passed over, so that others take its place.
	asideFor = 500 * time.Millisecond

	never = math.MaxUint64
)

// position is a place in the expiration index of a slot. Its zero value is the start.
type position struct {
	deadline uint64
	key      string
}

// queue is the eviction order of one quota.
type queue struct {
	first      [shardmap.Slots]position // no earlier entry may be evicted, apart from those in aside
	aside      []victim
	asideUntil time.Time
}

// note makes the queue look at the entries of a slot again from a time on.
func (q *queue) note(slot shardmap.Slot, deadline uint64) {
	if deadline <= q.first[slot].deadline {
		q.first[slot] = position{deadline: deadline}
	}
}

// noteDeadline tells the evicting quotas that cover a changed key when it expires.
func (m *Meter) noteDeadline(c *state.Change) {
	for i := m.table.Innermost(c.Key); i != prefixquota.None; i = m.table.Parent(i) {
		if q := m.samples[i].queue; q != nil {
			q.note(shardmap.SlotOf(c.Key), c.Expires)
		}
	}
}

// victim is a key that is to be evicted.
type victim struct {
	position
	slot          shardmap.Slot
	version, size uint64
}

// Evicted is the result of Evict.
type Evicted struct {
	Keys, Bytes uint64
	Exhausted   bool // there were too few keys that may be evicted
	More        bool // it has stopped early, to let the caller measure again
}

// Evict removes a share of the bytes that an evicting quota has in the shards that this node leads. Calls
// must not overlap.
func (m *Meter) Evict(ctx context.Context, scope prefixquota.Scope, share float64) (result Evicted) {
	s := m.beginSearch(scope, share)
	if s == nil {
		return result
	}
	for step := 0; step < maxSteps && s.continues(); step++ {
		m.advanceSearch(ctx, s)
	}
	var removing sync.WaitGroup
	for f, victims := range s.victims {
		remove := s.removers[f]
		removing.Go(func() {
			removed := remove(ctx, deletesOf(victims))
			m.mu.Lock()
			defer m.mu.Unlock()
			s.queue.record(victims, removed, &result)
		})
	}
	removing.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	short := s.found < s.wanted
	result.More = short && len(s.slots) > 0
	result.Exhausted = short && len(s.slots) == 0 && len(s.queue.aside) == 0 && !s.skipped
	return result
}

// deletesOf returns deletes that spare a key which has changed since it was chosen (QU8).
func deletesOf(victims []victim) []state.Op {
	ops := make([]state.Op, len(victims))
	for i, v := range victims {
		ops[i] = state.Op{Kind: state.OpDelete, Key: []byte(v.key), Condition: state.IfVersion, IfVersion: v.version}
	}
	return ops
}

// record counts the victims that were removed, and sets the others aside.
func (q *queue) record(victims []victim, removed []bool, result *Evicted) {
	for i, v := range victims {
		if removed[i] {
			result.Keys++
			result.Bytes += v.size
			continue
		}
		if len(q.aside) == 0 {
			q.asideUntil = time.Now().Add(asideFor)
		}
		q.aside = append(q.aside, v)
	}
}

// search is the choice of victims in one call of Evict.
type search struct {
	scope         prefixquota.Table // with only the quota
	queue         *queue
	removers      map[*feed]RemoveFunc // of the replicas that can remove keys
	slots         slotHeap             // theirs that may have entries
	wanted, found uint64               // bytes
	victims       map[*feed][]victim
	chosen        int
	skipped       bool // a replica could not be read
}

func (s *search) continues() bool {
	return s.found < s.wanted && len(s.slots) > 0 && s.chosen < maxVictims
}

// beginSearch returns nil if the meter does not know yet that the quota evicts.
func (m *Meter) beginSearch(scope prefixquota.Scope, share float64) *search {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.IndexFunc(m.table.Quotas(), func(q prefixquota.Quota) bool { return q.Scope == scope && q.Evict })
	if i < 0 {
		return nil
	}
	q := m.samples[i].queue
	if !time.Now().Before(q.asideUntil) {
		for _, v := range q.aside {
			q.note(v.slot, v.deadline)
		}
		q.aside = nil
	}
	s := &search{
		scope: prefixquota.NewTable([]prefixquota.Quota{{Scope: scope}}), queue: q,
		removers: make(map[*feed]RemoveFunc), victims: make(map[*feed][]victim),
	}
	var used uint64
	for n, f := range m.feeds.open {
		if f.Remove == nil {
			continue
		}
		s.removers[f] = f.Remove
		used += m.samples[i].sums[n+1]
		for slot := f.slots().From; slot < f.slots().To; slot++ {
			if deadline := q.first[slot].deadline; deadline != never {
				s.slots = append(s.slots, dueSlot{deadline, slot, f})
			}
		}
	}
	heap.Init(&s.slots)
	s.wanted = uint64(math.Ceil(share * float64(used)))
	return s
}

// advanceSearch takes a step. It leaves out the replicas that it cannot read.
func (m *Meter) advanceSearch(ctx context.Context, s *search) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := newRecords(nil)
	defer m.charge(r)
	for s.continues() && !r.spent() {
		f := s.slots[0].feed
		err := f.Read(ctx, func(at scan.Cursor, slots shardmap.Arc) error {
			if slots != f.slots() {
				return kverr.New(kverr.Unavailable, "the shard has just been split or merged")
			}
			r.at = at
			for s.continues() && s.slots[0].feed == f && !r.spent() {
				if err := s.visitFirst(r); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			if kverr.KindOf(err) != kverr.Unavailable {
				m.logFailedRead(ctx, err)
			}
			s.slots = slices.DeleteFunc(s.slots, func(d dueSlot) bool { return d.feed == f })
			heap.Init(&s.slots)
			s.skipped = true
		}
	}
}

// visitFirst considers the entry that is due in the earliest slot, and finds the slot's next one.
func (s *search) visitFirst(r *records) error {
	top := &s.slots[0]
	from := s.queue.first[top.slot]
	_, end := state.DeadlineSpan(top.slot)
	next := position{deadline: never}
	var due position
	var damage error
	err := r.Walk(state.DeadlineKey(nil, top.slot, from.deadline, []byte(from.key)), end, false, func(entry, _ []byte) bool {
		_, deadline, key, ok := state.ParseDeadlineKey(entry)
		covered := ok && s.scope.Covers(0, key)
		switch {
		case !ok:
			damage = kverr.New(kverr.Internal, "malformed key %x in the expiration index", entry)
			return false
		case covered && due.key == "" && deadline <= top.deadline:
			due = position{deadline, string(key)}
		case covered || r.spent():
			next = position{deadline, string(key)}
			return false
		}
		return true
	})
	if err = cmp.Or(err, damage); err != nil {
		return err
	}
	if due.key != "" {
		if err := s.consider(r, top, due); err != nil {
			return err
		}
	}
	s.queue.first[top.slot] = next
	top.deadline = next.deadline
	if next.deadline == never {
		heap.Pop(&s.slots)
	} else {
		heap.Fix(&s.slots, 0)
	}
	return nil
}

// consider chooses the key of an entry if it may be evicted (QU8). Otherwise the queue returns to the key
// only when that changes.
func (s *search) consider(r *records, in *dueSlot, entry position) error {
	key := []byte(entry.key)
	raw, found, err := r.Get(state.DataKey(nil, in.slot, key))
	if err != nil || !found {
		return err
	}
	v, err := state.DecodeValue(raw)
	if err != nil || v.Expires != entry.deadline { // the entry is stale, and the key may have no TTL now
		return err
	}
	text := v.Data
	if v.Collection {
		text = nil
	}
	if v.Ephemeral || v.Incomplete() || eviction.Protected(database.Key(key), text) {
		return nil
	}
	size, err := r.sizeOf(key, &v)
	if err != nil {
		return err
	}
	s.victims[in.feed] = append(s.victims[in.feed], victim{entry, in.slot, v.Version, size})
	s.found += size
	s.chosen++
	return nil
}

// dueSlot is a slot with the time before which it has no entry of the quota.
type dueSlot struct {
	deadline uint64
	slot     shardmap.Slot
	feed     *feed
}

// slotHeap has the earliest slot first. Equal times are in the order of their slots, so they share a view.
type slotHeap []dueSlot

func (h slotHeap) Len() int      { return len(h) }
func (h slotHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *slotHeap) Push(x any)   { *h = append(*h, x.(dueSlot)) }

func (h slotHeap) Less(i, j int) bool {
	return h[i].deadline < h[j].deadline || h[i].deadline == h[j].deadline && h[i].slot < h[j].slot
}

func (h *slotHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
