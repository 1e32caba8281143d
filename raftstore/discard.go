package raftstore

import (
	"context"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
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
	ctx, cancel := context.WithTimeout(ctx, discardTimeout)
	defer cancel()
	d := state.Discard{ShardTime: g.shardNow()}
	g.raft.Apply(d.AppendTo(nil), 0) // its future may never resolve
	if err := g.pollUntil(ctx, t, func() bool { return g.discarded.Load() >= d.ShardTime }); err != nil {
		return fmt.Errorf("shard %d: discard the history of the removed replica: %w", g.shard, err)
	}
	return nil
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
