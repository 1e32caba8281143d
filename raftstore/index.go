package raftstore

import (
	"context"
	"fmt"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects package keyindex to the store.

func (s *Store) openIndex() (err error) {
	s.index, err = keyindex.Open(keyindex.Options{
		DB: s.state, KnownKeysBytes: s.opts.knownKeysBytes(), Wanted: s.slotsWithData, Flush: s.flushWithin, Logger: s.opts.Logger,
		Paused: func() bool { return s.space.Level() > diskspace.OK || s.admission.NearStall() },
	})
	if err != nil {
		return fmt.Errorf("raftstore: %w", err)
	}
	s.enableIndex()
	return nil
}

// enableIndex starts indexing once the stored cluster version keeps earlier releases out.
func (s *Store) enableIndex() {
	if feature.KeyIndex.EnabledAt(s.Level()) {
		s.index.Enable()
	}
}

// slotsWithData returns the slots of the running replicas, except those that await their first
// snapshot.
func (s *Store) slotsWithData() (slots keyindex.Slots) {
	for _, g := range s.Groups() {
		if !g.Blank() {
			slots.Add(g.Record().Arc)
		}
	}
	return slots
}

// Indexing reports whether the key index has yet to cover the replica. That is never so for the
// system shard, or below the cluster version that has an index.
func (g *Group) Indexing() bool {
	return g.shard != shardmap.SystemShard && feature.KeyIndex.EnabledAt(g.store.Level()) && !g.store.index.Covers(g.Record().Arc)
}

// indexNewShards covers shards that begin empty, so that their first scan can use the index.
func (s *Store) indexNewShards(ctx context.Context, records []shardmap.Record) error {
	for _, rec := range records {
		if err := s.index.CoverEmpty(ctx, rec.Arc); err != nil {
			return fmt.Errorf("raftstore: shard %d: create: %w", rec.Shard, err)
		}
	}
	return nil
}

// withdrawIndex flushes ahead of an ingest, so that Raft's main loop need not wait for it.
func (g *Group) withdrawIndex(ctx context.Context) error {
	if !g.store.lateReads.TryRLock() {
		return errStoreStopped
	}
	defer g.store.lateReads.RUnlock()
	ctx, cancel := context.WithTimeout(ctx, ingestFlush)
	defer cancel()
	return g.store.index.Withdraw(ctx, g.Record().Arc)
}
