package engine

import (
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/shardmap"
)

// writeSet keeps the commands out of a job or group that its view would refuse: several commands can write
// one key only if each gets its own version (GC5).
type writeSet struct {
	keys map[string]bool
	shape
}

// shape is what decides whether commands can commit together.
type shape struct {
	slot      shardmap.Slot
	hasSlot   bool
	manySlots bool
	rewrites  bool // two commands may write the same key
}

// with returns the shape after adding commands. It does not compare their keys with each other.
func (w *writeSet) with(commands ...*Command) shape {
	s := w.shape
	for _, c := range commands {
		for _, key := range c.Keys {
			s.rewrites = s.rewrites || c.Writes && w.keys[string(key)]
			if !s.manySlots {
				slot := shardmap.SlotOf(key)
				s.slot, s.hasSlot, s.manySlots = slot, true, s.hasSlot && slot != s.slot
			}
		}
	}
	return s
}

// add takes commands and the shape that they lead to.
func (w *writeSet) add(s shape, commands ...*Command) {
	w.shape = s
	for _, c := range commands {
		if !c.Writes || c.family != "" || c.Plan.OnCollection() { // changes to a collection can share a version
			continue
		}
		if w.keys == nil {
			w.keys = make(map[string]bool)
		}
		for _, key := range c.Keys {
			w.keys[string(key)] = true
		}
	}
}

func (s shape) canCommit(m *shardmap.Map) bool {
	return !s.rewrites || !s.manySlots && feature.NewVersions.EnabledAt(m.Level())
}
