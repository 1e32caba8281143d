package raftstore

import (
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// requestDiscardEvery is short, because a shard accepts the tokens of lost writes until its discard.
const requestDiscardEvery = 20 * time.Millisecond

// RequestDiscards ends the history that an old data directory may have lost, whichever nodes lead. ask
// calls DiscardHistory on a shard's leader. It returns when all shards are done, or ctx ends.
func (s *Store) RequestDiscards(ctx context.Context, ask func(context.Context, shardmap.Record) error) {
	if !s.opts.MaybeRolledBack {
		return
	}
	groups := slices.DeleteFunc(slices.Clone(s.Groups()), func(g *group.Group) bool { return g.Shard() == shardmap.SystemShard })
	fanout.Each(fanout.AtOnce, groups, func(_ int, first *group.Group) {
		slots, done := first.Record().Arc, make(map[shardmap.ShardID]bool)
		for pending := true; pending && clock.Sleep(ctx, requestDiscardEvery) == nil; {
			pending = false
			for _, g := range s.Groups() { // the log may split or merge the shard
				if !done[g.Shard()] && g.Record().Arc.Overlaps(slots) {
					done[g.Shard()], pending = g.RequestDiscard(ctx, ask), true
				}
			}
		}
	})
}
