package raftstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/internal/kverr"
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
	err := s.purgeReplicas(s.running, s.purged())
	if s.historyFiles.HasPurged() {
		err = errors.Join(err, s.historyFiles.Purge(s.running))
	}
	if err != nil { // CompletePurge tells the operator
		s.opts.Logger.Debug("the purge of the change history is not complete yet", "err", err)
	}
}

// CompletePurge returns nil once no replica has a purged change in its history, and no crash or open
// reader can bring back a state from before the purge. After an error the call can be repeated.
func (s *Store) CompletePurge(ctx context.Context) error {
	floors := s.purged()
	if err := s.purgeReplicas(ctx, floors); err != nil {
		return err
	}
	s.purgeViews(floors)
	if err := s.historyFiles.Purge(ctx); err != nil {
		return fmt.Errorf("the history files are not deleted yet: %w", err)
	}
	for _, c := range s.cuts.all() { // unlike a scan, its reader could not continue with a newer state
		if c.precedes(floors) {
			return fmt.Errorf("a %s from before the purge is still running; let it finish or stop it", c.purpose)
		}
	}
	return nil
}

// purgeViews makes the open scans continue with new views, once for each purge that all replicas have reached.
func (s *Store) purgeViews(floors shardmap.PurgeFloors) {
	if done := s.viewsPurged.Load(); done != nil && slices.Equal(*done, floors) {
		return
	}
	for _, v := range s.views.all(func(*pinned) bool { return true }) {
		v.end(v.errorf(kverr.Unavailable, "the read view may have purged values; continue with a new one"))
	}
	s.viewsPurged.Store(&floors)
}

// precedes reports whether the cut can still read a state from before a purge.
func (c *cut) precedes(floors shardmap.PurgeFloors) bool {
	<-c.held
	c.mu.RLock()
	defer c.mu.RUnlock()
	return slices.ContainsFunc(c.holds, func(h *hold) bool {
		return !slices.Contains(c.released, h.group.shard) && h.view.Applied().LastVersion < floors.Of(h.view.Arc())
	})
}

func (s *Store) purgeReplicas(ctx context.Context, floors shardmap.PurgeFloors) (pending error) {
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
