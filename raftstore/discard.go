package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides when a history that a repair gives up has ended (rule V1, ADR 0022).

// discardTimeout is how long a leader waits for its Discard, which Raft may drop without notice.
const discardTimeout = 5 * time.Second

// DiscardHistory makes every replica report the watch positions issued so far as compacted. It is for
// a shard that has removed a replica with another history. This replica must lead, and the cluster
// must have shardmap.HistoryLevel. After an error the call can be repeated.
func (g *Group) DiscardHistory(ctx context.Context) error {
	t := g.leadership.Load()
	if t == nil || !t.ready.Load() {
		return g.unavailable()
	}
	if err := g.discard(ctx, t, g.shardNow()); err != nil {
		return fmt.Errorf("shard %d: discard the history of the removed replica: %w", g.shard, err)
	}
	return nil
}

// discardRolledBack ends the history that an old data directory may have lost, before a new leader serves.
// A shard with a version from after this node's start has had another leader; see RequestDiscards.
// It returns false if the leadership ends first.
func (g *Group) discardRolledBack(t *leadership) bool {
	s := g.store
	if !s.opts.MaybeRolledBack || g.shard == shardmap.SystemShard || !feature.DiscardedHistory.EnabledAt(s.Level()) {
		return true
	}
	now, _ := t.shardNow(s.opts.Clock) // the term's first entry has set the clock
	// The start is dated in shard time, because this node's wall clock may be wrong.
	started := now - uint64((s.opts.Clock.Mono() - s.opened).Microseconds())
	if g.applied.Load().version > started {
		return true
	}
	for {
		if err := g.discard(context.Background(), t, now); !errors.Is(err, context.DeadlineExceeded) {
			return err == nil
		}
	}
}

const (
	// requestDiscardEvery is short, because a shard accepts the tokens of lost writes until its discard.
	requestDiscardEvery = 20 * time.Millisecond
	// discardCatchUp is how long a replica waits to see whether its leader has discarded already.
	discardCatchUp = 250 * time.Millisecond
)

// RequestDiscards ends the history that an old data directory may have lost, whichever nodes lead. ask
// calls DiscardHistory on a shard's leader. It returns when all shards are done, or ctx ends.
func (s *Store) RequestDiscards(ctx context.Context, ask func(context.Context, shardmap.Record) error) {
	if !s.opts.MaybeRolledBack || !feature.DiscardedHistory.EnabledAt(s.Level()) {
		return
	}
	groups := slices.DeleteFunc(slices.Clone(s.Groups()), func(g *Group) bool { return g.shard == shardmap.SystemShard })
	fanout.Each(fanout.AtOnce, groups, func(_ int, first *Group) {
		slots, done := first.Record().Arc, make(map[shardmap.ShardID]bool)
		for pending := true; pending && clock.Sleep(ctx, requestDiscardEvery) == nil; {
			pending = false
			for _, g := range s.Groups() { // the log may split or merge the shard
				if !done[g.shard] && g.Record().Arc.Overlaps(slots) {
					done[g.shard], pending = g.requestDiscard(ctx, ask), true
				}
			}
		}
	})
}

// requestDiscard reports whether the shard has had its discard, or needs none.
func (g *Group) requestDiscard(ctx context.Context, ask func(context.Context, shardmap.Record) error) bool {
	leader, known := g.Leader()
	if !known {
		return false
	}
	if leader.Term == g.openedTerm { // it has led since before the copy was made, so it has lost nothing
		return true
	}
	brief, cancel := context.WithTimeout(ctx, discardCatchUp)
	defer cancel()
	_, _ = g.await(brief, replica.ReadSpec{AnyReplica: true}) // a failure costs at most a second discard
	if g.discardTerm.Load() >= leader.Term {
		return true
	}
	ctx, cancel = context.WithTimeout(ctx, discardTimeout)
	defer cancel()
	return ask(ctx, g.Record()) == nil
}

// noteOpenedTerm runs before Raft starts. Without a readable last entry, it uses the applied one.
func (g *Group) noteOpenedTerm() {
	if !g.store.opts.MaybeRolledBack {
		return
	}
	_, g.openedTerm = g.machine.Applied()
	var entry raft.Log
	if last, err := g.log.LastIndex(); err == nil && g.log.GetLog(last, &entry) == nil {
		g.openedTerm = entry.Term
	}
}

// discard proposes a Discard, and waits until it is applied.
func (g *Group) discard(ctx context.Context, t *leadership, shardTime uint64) error {
	ctx, cancel := context.WithTimeout(ctx, discardTimeout)
	defer cancel()
	g.raft.Apply(state.Discard{ShardTime: shardTime}.AppendTo(nil), 0) // its future may never resolve
	return g.pollUntil(ctx, t, func() bool { return g.discarded.Load() >= shardTime })
}

// latestTime returns the highest shard time that this node has evidence of. No clock round is possible
// without a quorum, and the node's own clock may be slow, so it also consults all its replicas.
func (s *Store) latestTime() uint64 {
	latest := s.opts.Clock.WallMicros()
	for _, g := range s.Groups() {
		latest = max(latest, g.reachedTime().base)
	}
	return latest
}
