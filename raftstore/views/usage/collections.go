package usage

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/prefixquota"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// This file measures collections that have changed, since a change does not tell their new size.

const (
	// looksPerDraw is how often a collection outside a sample is measured, on average, while it grows to the
	// size at which it is drawn. It is therefore drawn less than 1 % late, and most changes cause no read.
	looksPerDraw = 128
	// maxBacklogBytes bounds the keys that wait for the next round. Beyond it, their quotas are counted again.
	maxBacklogBytes = 4 << 20
	backlogOverhead = 48
)

// backlog is the collections that wait to be measured.
type backlog struct {
	next      map[string]shardmap.Slot
	nextBytes int
	round     []changedKey // by slot
}

type changedKey struct {
	slot shardmap.Slot
	key  string
}

// add reports false if there is no room.
func (b *backlog) add(key []byte, slot shardmap.Slot) bool {
	if _, waits := b.next[string(key)]; waits {
		return true
	}
	if b.nextBytes >= maxBacklogBytes {
		return false
	}
	if b.next == nil {
		b.next = make(map[string]shardmap.Slot)
	}
	b.next[string(key)] = slot
	b.nextBytes += backlogOverhead + len(key)
	return true
}

// beginRound does nothing before the previous round is over.
func (b *backlog) beginRound() {
	if len(b.round) > 0 {
		return
	}
	var round []changedKey
	for key, slot := range b.next {
		round = append(round, changedKey{slot, key})
	}
	slices.SortFunc(round, func(a, b changedKey) int { return cmp.Compare(a.slot, b.slot) })
	*b = backlog{round: round}
}

// noteCollection puts a changed collection into the backlog if the change may matter to a sample.
func (m *Meter) noteCollection(c *state.Change) {
	innermost := m.table.Innermost(c.Key)
	if innermost == prefixquota.None {
		return
	}
	id := m.idOf(c.Key)
	source, _ := collection.CutRename(c.Value) // a renamed collection may have any size
	mostGrowth := float64(len(c.Key) + len(c.Value))
	chance := float64(rand.NewPCG(uint64(id), c.Version).Uint64()>>11) / (1 << 53)
	for i := innermost; i != prefixquota.None; i = m.table.Parent(i) {
		s := m.samples[i]
		_, drawn := s.keys[id]
		if drawn || source != nil || chance*id.leastSize(s.level) < looksPerDraw*mostGrowth {
			m.measureLater(c.Key, id.slot())
			return
		}
	}
}

func (m *Meter) measureLater(key []byte, slot shardmap.Slot) {
	if m.backlog.add(key, slot) {
		return
	}
	for i := m.table.Innermost(key); i != prefixquota.None; i = m.table.Parent(i) {
		m.samples[i].stale = true
	}
}

// measureCollections takes a step of the current round, within one replica.
func (m *Meter) measureCollections(ctx context.Context) error {
	b := &m.backlog
	for len(b.round) > 0 && m.feeds.of(b.round[0].slot) == nil {
		m.postpone()
	}
	if len(b.round) == 0 {
		return nil
	}
	f := m.feeds.of(b.round[0].slot)
	err := f.Read(ctx, func(at scan.Cursor, slots shardmap.Arc) error {
		r := newRecords(at)
		defer m.charge(r)
		for ; len(b.round) > 0 && slots.Contains(b.round[0].slot) && !r.spent(); b.round = b.round[1:] {
			key := []byte(b.round[0].key)
			size, err := r.sizeOfKey(key)
			if err != nil {
				return err
			}
			m.observe(key, size)
		}
		return nil
	})
	for err != nil && len(b.round) > 0 && f.slots().Contains(b.round[0].slot) { // the other replicas must not wait for this one
		m.postpone()
	}
	return err
}

// postpone moves the first key of the round to the next one, unless its slot has left the node.
func (m *Meter) postpone() {
	first := m.backlog.round[0]
	m.backlog.round = m.backlog.round[1:]
	if m.feeds.known[first.slot] {
		m.measureLater([]byte(first.key), first.slot)
	}
}
