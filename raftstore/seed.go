package raftstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// seedTimeout bounds the wait for the flushes and the election that follow a complete upload.
const seedTimeout = time.Minute

// Seed creates the first and only replica of a shard that replaces a lost one, and waits until it
// serves. A crash leaves either the whole seed or nothing. The caller must have retired all other
// local replicas of these slots.
func (s *Store) Seed(ctx context.Context, rec shardmap.Record, seed state.Seed) error {
	if err := outwaitLeases(ctx, rec.Shard); err != nil {
		return err
	}
	return s.startSeeded(ctx, rec, func() error {
		batch := s.engine.Index().NewBatch() // the slots may still be covered
		err := state.CreateSeeded(batch, rec, storage.Initial.Index, storage.Initial.Term, raft.EncodeConfiguration(transport.ConfigurationOf(rec)), seed)
		if err == nil {
			err = batch.Commit()
		}
		return errors.Join(err, batch.Close())
	})
}

// HasLog reports whether a replica of a shard has been created on this node, even if it is not running.
func (s *Store) HasLog(shard shardmap.ShardID) bool {
	return s.engine.Log().Info(uint64(shard)).Replica != 0
}

// SeedFromTables is Seed for a shard of a new cluster, with any number of keys. If fill fails, the
// next call continues after the tables that are complete.
func (s *Store) SeedFromTables(ctx context.Context, spec snapshot.SeedSpec, fill func(*snapshot.Seed) error) error {
	rec, staging := spec.Record, s.engine.Staging()
	configuration := raft.EncodeConfiguration(transport.ConfigurationOf(rec))
	seed, err := staging.BeginSeed(ctx, s.engine.Source(), spec, storage.Initial.Index, storage.Initial.Term, configuration)
	if err != nil {
		return err
	}
	defer seed.Close()
	if err := fill(seed); err != nil {
		return err
	}
	staged, err := seed.Finish()
	if err != nil {
		return err
	}
	tables, err := staging.Take(staged)
	if err != nil {
		return err
	}
	// A caller that goes away now must not cost the whole upload.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), seedTimeout)
	defer cancel()
	return s.startSeeded(ctx, rec, func() error {
		return s.engine.Index().Replace(ctx, rec.Arc, func() error {
			from, to := state.Span(rec.Arc)
			err := s.engine.State().IngestAndExcise(context.Background(), tables, from, to)
			return errors.Join(err, staging.Done(staged))
		})
	})
}

// startSeeded creates a replica whose state write stores atomically, and waits until it serves.
func (s *Store) startSeeded(ctx context.Context, rec shardmap.Record, write func() error) error {
	if err := s.createSeeded(ctx, rec, write); err != nil {
		return fmt.Errorf("raftstore: seed shard %d: %w", rec.Shard, err)
	}
	_, err := s.awaitRecovered(ctx, rec.Shard, group.Recovery{MemberEpoch: rec.MemberEpoch})
	return err
}

func (s *Store) createSeeded(ctx context.Context, rec shardmap.Record, write func() error) error {
	release, err := s.lifecycleTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	if len(rec.Replicas) != 1 || s.HasLog(rec.Shard) {
		return kverr.New(kverr.Conflict, "the shard already has a replica")
	}
	records, err := s.admitCreate([]shardmap.Record{rec})
	if err != nil {
		return err
	}
	// A replica with an unreadable record may have left keys behind.
	if err := s.engine.Excise(ctx, rec.Arc); err != nil {
		return err
	}
	if err := write(); err != nil {
		return err
	}
	return s.createAll(context.WithoutCancel(ctx), records, storage.Initial) // finds the state and starts the log
}
