package state

import (
	"math"

	"github.com/ringfort/ringfort/shardmap"
)

// This file lets a plain put or delete notice that its key has expired, usually without a read (EV1).

// expireIfDue applies the expiration of a key that a plain write is about to replace.
func (m *Machine) expireIfDue(b Batch, slot shardmap.Slot, key []byte) error {
	if m.rules < Rules5 || m.site.mode == Standby {
		return nil
	}
	possible, err := m.deadlines.anyDue(b, slot, m.position.ShardTime)
	if err != nil || !possible {
		return err
	}
	d := m.newDecision(b, slot)
	d.touch(key, false)
	if err := d.look(&d.keys[0]); err != nil {
		return err
	}
	return d.expireDue()
}

// firstDeadlines caches where each slot's index of deadlines begins. Replicas differ in what they have
// cached, which affects only how much they read (RS2). The zero value knows nothing.
type firstDeadlines struct {
	bySlot   map[shardmap.Slot]firstDeadline
	complete bool // the slots that bySlot lacks have no deadlines
}

type firstDeadline struct {
	notBefore uint64
	exact     bool // the index has an entry at that time
}

const never = math.MaxUint64

func (f *firstDeadlines) get(slot shardmap.Slot) firstDeadline {
	first, known := f.bySlot[slot]
	if !known && f.complete {
		first.notBefore = never
	}
	return first
}

func (f *firstDeadlines) set(slot shardmap.Slot, first firstDeadline) {
	if f.bySlot == nil {
		f.bySlot = make(map[shardmap.Slot]firstDeadline)
	}
	f.bySlot[slot] = first
}

func (f *firstDeadlines) added(slot shardmap.Slot, deadline uint64) {
	if deadline < f.get(slot).notBefore {
		f.set(slot, firstDeadline{notBefore: deadline, exact: true})
	}
}

func (f *firstDeadlines) removed(slot shardmap.Slot, deadline uint64) {
	if deadline == f.get(slot).notBefore {
		f.set(slot, firstDeadline{notBefore: deadline})
	}
}

// anyDue reports whether the slot's index has an entry that is due. It seeks once for an unknown slot, and
// once after the first entry has been removed and its time has come.
func (f *firstDeadlines) anyDue(store Records, slot shardmap.Slot, now uint64) (bool, error) {
	first := f.get(slot)
	if first.exact || first.notBefore > now {
		return first.notBefore <= now, nil
	}
	first, err := seekDeadline(store, slot, first.notBefore) // after the tombstones of earlier sweeps
	if err != nil {
		return false, err
	}
	f.set(slot, first)
	return first.notBefore <= now, nil
}

// seekDeadline returns the first entry of a slot's index from a time on.
func seekDeadline(store Records, slot shardmap.Slot, from uint64) (firstDeadline, error) {
	_, to := DeadlineSpan(slot)
	first := firstDeadline{notBefore: never}
	err := store.Walk(DeadlineKey(nil, slot, from, nil), to, false, func(key, _ []byte) bool {
		_, first.notBefore, _, first.exact = ParseDeadlineKey(key) // a malformed key leaves the slot unknown
		return false
	})
	return first, err
}
