package group

import (
	"fmt"

	"github.com/ringfort/ringfort/raftstore/history"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// recordHistory appends the changes of a batch to the history files. It comes before the commit, after
// which a flush could make the batch durable without them (HF2).
func (g *Group) recordHistory(e *batchEffects) error {
	if g.shard == shardmap.SystemShard { // nobody can watch it
		return nil
	}
	files := g.engine.History()
	files.Append(e.span, e.changed)
	if !e.merge || g.machine.Lineage().Merge.Step != state.MergeCommit {
		return nil
	}
	// The right shard's slots skip to the version of the merged shard, which must not look like a gap.
	right := g.machine.Lineage().Merge.Right.Arc
	frozen, found, err := state.LoadApplied(statedb.Read(g.engine.State()), right.From)
	if err != nil {
		return fmt.Errorf("%w: %w", state.ErrNeighbour, err)
	}
	if found {
		files.Append(history.Span{Slots: right, After: frozen.LastVersion, UpTo: e.span.UpTo}, nil)
	}
	return nil
}
