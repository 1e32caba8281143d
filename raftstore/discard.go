package raftstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/internal/feature"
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
// A shard with a version from after this node's start has had its discard, or a leader with current data.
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
