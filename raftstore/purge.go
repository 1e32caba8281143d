package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// This file removes purged changes from a node (HF10, ADR 0081).

// LeaderVersions returns the current versions of the data shards that this node can confirm it leads.
func (s *Store) LeaderVersions(ctx context.Context) (led []shardmap.PurgeFloor) {
	versions, errs := fanout.Try(fanout.AtOnce, s.Groups(), func(g *Group) (shardmap.PurgeFloor, error) { return g.currentVersion(ctx) })
	for i, v := range versions {
		if errs[i] == nil && v.Arc != shardmap.SystemArc {
			led = append(led, v)
		}
	}
	return led
}

// HasStoppedReplicas reports whether any replica is quarantined or set aside. A purge does not reach those.
func (s *Store) HasStoppedReplicas() bool { return len(s.Quarantined())+len(s.Archive().List()) > 0 }

// currentVersion returns the floor for a purge that begins now. It waits for open transactions, because
// one may have been acknowledged before it is applied in this shard. This replica must lead.
func (g *Group) currentVersion(ctx context.Context) (shardmap.PurgeFloor, error) {
	epoch := g.Record().ArcEpoch
	_, err := g.await(ctx, replica.ReadSpec{Level: replica.Linearizable, Range: &replica.KeyRange{}})
	now := g.applied.Load()
	if err == nil && now.record.ArcEpoch != epoch {
		err = g.unavailable()
	}
	return shardmap.PurgeFloor{Arc: now.record.Arc, Version: now.version}, err
}

func (s *Store) purged() shardmap.PurgeFloors {
	if s.opts.Purged == nil {
		return nil
	}
	return s.opts.Purged()
}

// applyPurge runs periodically, because a replica that replays an old log gets purged changes again.
func (s *Store) applyPurge(time.Time) {
	if len(s.purged()) == 0 {
		return
	}
	err := s.purgeReplicas(s.running)
	if s.historyFiles.HasPurged() {
		err = errors.Join(err, s.historyFiles.Purge(s.running))
	}
	if err != nil { // CompletePurge tells the operator
		s.opts.Logger.Debug("the purge of the change history is not complete yet", "err", err)
	}
}

// CompletePurge returns nil once no replica has a purged change in its history, and none can return to
// a state from before the purge by crashing. After an error the call can be repeated.
func (s *Store) CompletePurge(ctx context.Context) error {
	if err := s.purgeReplicas(ctx); err != nil {
		return err
	}
	if err := s.historyFiles.Purge(ctx); err != nil {
		return fmt.Errorf("the history files are not deleted yet: %w", err)
	}
	return nil
}

func (s *Store) purgeReplicas(ctx context.Context) (pending error) {
	floors := s.purged()
	for _, g := range s.Groups() {
		pending = cmp.Or(pending, g.purge(ctx, floors))
	}
	return pending
}

// purge trims the change buffer, and flushes the state: weak reads would see deleted values while
// the log is replayed.
func (g *Group) purge(ctx context.Context, floors shardmap.PurgeFloors) error {
	applied := g.applied.Load()
	floor := floors.Of(applied.record.Arc)
	g.changes.Load().Forget(floor)
	if g.purgedUpTo.Load() >= floor {
		return nil
	}
	if applied.version < floor {
		return fmt.Errorf("its replica of shard %d is catching up", g.shard)
	}
	durable, _, err := g.store.durableApplied(g.shard, applied.record.Arc.From)
	if err == nil && durable.LastVersion < floor {
		if !g.store.space.TakesFlush() {
			return fmt.Errorf("it needs more free disk space to flush shard %d", g.shard)
		}
		err = g.store.flushWithin(ctx)
	}
	if err != nil {
		return fmt.Errorf("shard %d is not flushed yet: %w", g.shard, err)
	}
	g.purgedUpTo.Store(floor)
	return nil
}
