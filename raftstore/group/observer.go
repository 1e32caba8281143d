package group

import (
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Observer follows a replica from within its apply loop, so it misses nothing and must not block. It learns
// of a batch after its commit, and before its writes are acknowledged or a linearizable read shows them.
type Observer interface {
	// Changed has the changes of one entry, which are shared and read-only.
	Changed([]state.Change)
	// Resharded follows a split or a step of a merge.
	Resharded(shardmap.Arc)
}

// Observe replaces the replica's only observer, which may be nil.
func (g *Group) Observe(o Observer) { g.observer.Store(&o) }

func (g *Group) tellObserver(e *batchEffects) {
	o := g.observer.Load()
	if o == nil || *o == nil {
		return
	}
	for _, entry := range e.changed {
		(*o).Changed(entry.Changes)
	}
	if e.split || e.merge {
		(*o).Resharded(g.machine.Record().Arc)
	}
}
