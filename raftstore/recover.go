package raftstore

import (
	"context"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/group/role/leaderlease"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/shardmap"
)

// Recover makes the local replica its shard's only voter, and returns the record once it
// serves. What it does not have in its log is lost for good. It does nothing where the
// record has the epoch already.
//
// The replica stops, gets one more entry at the end of its log, in the new term, which has
// the new configuration, and starts again. Raft goes by the latest configuration in its
// log, committed or not: the replica elects itself, and commits all that it has in the
// usual way. A state.Discard precedes that entry, so that nobody continues from the lost writes.
//
// The caller knows that the others are lost, and that nobody else recovers the shard.
func (s *Store) Recover(ctx context.Context, shard shardmap.ShardID, replica shardmap.ReplicaID, r group.Recovery) (shardmap.Record, error) {
	g, here := s.Group(shard)
	if !here || g.Replica() != replica || g.Blank() {
		return shardmap.Record{}, kverr.New(kverr.Conflict, "shard %d: replica %d is not running on this node or has no data", shard, replica)
	}
	if rec := g.Record(); rec.MemberEpoch < r.MemberEpoch {
		if _, led := g.Leader(); led {
			return rec, kverr.New(kverr.Conflict, "shard %d still has a leader", shard)
		}
		contact := g.Role().Raft().LastContact()
		if err := outwaitLeases(ctx, shard); err != nil {
			return rec, err
		}
		if _, led := g.Leader(); led || !g.Role().Raft().LastContact().Equal(contact) {
			return rec, kverr.New(kverr.Conflict, "shard %d has heard from a leader again, so it was not recovered: check kvctl cluster status", shard)
		}
		now := s.latestTime()
		err := s.restartAfter(g, "the shard is being recovered from this replica", func() error { return g.AppendRecovery(r, now) })
		if err != nil {
			return rec, err
		}
	}
	return s.awaitRecovered(ctx, shard, r)
}

func (s *Store) awaitRecovered(ctx context.Context, shard shardmap.ShardID, r group.Recovery) (shardmap.Record, error) {
	for {
		g, here := s.Group(shard) // another one, after the restart
		if here && g.Status().Ready && g.Record().MemberEpoch >= r.MemberEpoch {
			return g.Record(), nil
		}
		select {
		case <-ctx.Done():
			return shardmap.Record{}, kverr.New(kverr.OutcomeUnknown, "shard %d: the recovered replica is not serving yet: %w", shard, ctx.Err())
		case <-s.engine.Stopping():
			return shardmap.Record{}, kverr.New(kverr.Closed, "raftstore: the store is stopped")
		case <-time.After(role.PollInterval):
		}
	}
}

// latestTime returns the highest shard time that this node has evidence of. No clock round is possible
// without a quorum, and the node's own clock may be slow, so it also consults all its replicas.
func (s *Store) latestTime() uint64 {
	latest := s.opts.Clock.WallMicros()
	for _, g := range s.Groups() {
		latest = max(latest, g.Role().ReachedTime().Base)
	}
	return latest
}

// outwaitLeases waits until the leases of a shard that has lost its quorum have expired. The replica
// that takes over may not know their prefixes, so its grace period would not cover them. The same
// holds for a leader lease and its switch (LL3).
func outwaitLeases(ctx context.Context, shard shardmap.ShardID) error {
	if shard == shardmap.SystemShard {
		return nil
	}
	if err := clock.Sleep(ctx, max(lease.Hold, leaderlease.Hold)); err != nil {
		return fmt.Errorf("shard %d: wait for cache leases to expire: %w", shard, err)
	}
	return nil
}
