package raftstore

import (
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// requestDiscardEvery is short, because a shard accepts the tokens of lost writes until its discard.
	requestDiscardEvery = 20 * time.Millisecond
	// askDiscardTimeout ends the search for the leader of a shard, which may have been merged meanwhile.
	askDiscardTimeout = 5 * time.Second
)

// RequestDiscards ends the history that an old data directory may have lost, whichever nodes lead. ask
// calls DiscardHistory on a shard's leader. It returns when all shards are done, or ctx ends.
func (s *Store) RequestDiscards(ctx context.Context, ask func(context.Context, shardmap.Record) error) {
	if !s.opts.MaybeRolledBack {
		return
	}
	groups := slices.DeleteFunc(slices.Clone(s.Groups()), func(g *group.Group) bool { return g.Shard() == shardmap.SystemShard })
	fanout.Each(fanout.AtOnce, groups, func(_ int, g *group.Group) { s.requestDiscardsOf(ctx, g.Record(), ask) })
}

// requestDiscardsOf follows the slots of a shard through splits and merges, until all have had a discard.
func (s *Store) requestDiscardsOf(ctx context.Context, first shardmap.Record, ask func(context.Context, shardmap.Record) error) {
	doneAt := make(map[shardmap.ShardID]shardmap.Arc)
	for pending := true; pending && clock.Sleep(ctx, requestDiscardEvery) == nil; {
		pending = false
		for _, g := range s.Groups() {
			rec := g.Record()
			if !rec.Arc.Overlaps(first.Arc) || doneAt[rec.Shard] == rec.Arc {
				continue
			}
			pending = true
			if requestDiscard(ctx, g, rec.ArcEpoch > first.ArcEpoch, ask) {
				doneAt[rec.Shard] = rec.Arc
			}
		}
	}
}

// requestDiscard reports whether a shard has had a discard that lasts, or needs none. A shard that was
// reshaped needs a new one, because it may have taken in slots since its last.
func requestDiscard(ctx context.Context, g *group.Group, reshaped bool, ask func(context.Context, shardmap.Record) error) bool {
	asked := false
	done := g.RequestDiscard(ctx, func(ctx context.Context, rec shardmap.Record) error {
		asked = true
		return ask(ctx, rec)
	})
	if !done || g.Lineage().Frozen() {
		return false
	}
	if asked || !reshaped {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, askDiscardTimeout)
	defer cancel()
	return ask(ctx, g.Record()) == nil
}

// DiscardHistory is the method of a leading replica, except that it fails if the shard is frozen. Such a
// shard stores the effects of a discard only when it thaws, so a merge would lose them (NS4).
func DiscardHistory(ctx context.Context, g *group.Group) error {
	if err := g.DiscardHistory(ctx); err != nil {
		return err
	}
	if g.Lineage().Frozen() {
		return kverr.New(kverr.Conflict, "shard %d: cannot discard a history during a merge; retry when the merge has ended", g.Shard())
	}
	return nil
}
