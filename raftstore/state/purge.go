package state

import (
	"fmt"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/shardmap"
)

// This file removes the stale records of collections that still exist (docs/design/collections.md). Such a collection has a
// marker, like a deleted one, and each OpReclaim is a step of its purge.

// notePurge writes the marker of a collection that has just begun to need a purge under its key.
func (d *decision) notePurge(t *keyState, head collection.Head) error {
	marked := t.head != nil && t.head.ID == head.ID && t.head.NeedsPurge()
	if marked || !head.NeedsPurge() {
		return nil
	}
	return d.m.markGarbage(d.b, d.slotOf(t.key), Garbage{Key: t.key, ID: head.ID}, nil)
}

// recallPurge tells the leader again of the marker of a namespace, for any write and even a refused one. A
// quota cannot wait for the audit that finds the marker after a restart or a move.
func (d *decision) recallPurge(t *keyState) {
	if t.head != nil && t.head.Type == collection.Namespace && t.head.NeedsPurge() {
		d.m.garbage = append(d.m.garbage, Garbage{Key: t.key, ID: t.head.ID})
	}
}

// purge applies an OpReclaim to a collection that is in use.
func (m *Machine) purge(b Batch, slot shardmap.Slot, g Garbage) error {
	if _, marked, err := b.Get(g.markerKey(slot)); err != nil || !marked || g.Due != 0 {
		return err
	}
	more, err := m.purgeStep(b, slot, g.Key)
	switch {
	case collection.IsFault(err): // another step would fail too
		m.faults = append(m.faults, fmt.Errorf("purge in slot %d: %w", slot, err))
	case err != nil:
		return err
	case more:
		return m.markGarbage(b, slot, g, nil)
	}
	return b.Delete(g.markerKey(slot))
}

// purgeStep leaves a locked key alone. Its holders run their commands again when they commit, and must get
// the same pages from ZSCAN.
func (m *Machine) purgeStep(b Batch, slot shardmap.Slot, key []byte) (more bool, err error) {
	if _, locked := m.open.locked[string(key)]; locked {
		return true, nil
	}
	d, t := m.newDecision(b, slot), keyState{key: key}
	if err := d.look(&t); err != nil || !t.head.NeedsPurge() {
		return false, err
	}
	c := OpenCollection(b, slot, *t.head)
	cost, err := c.Purge()
	m.spent.Add(cost)
	if err != nil {
		return false, err
	}
	return c.Head().NeedsPurge(), m.rewriteHead(b, slot, &t, c)
}
