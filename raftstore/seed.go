package raftstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Seed creates the first and only replica of a shard that replaces a lost one, and waits until it
// serves. A crash leaves either the whole seed or nothing. The caller must have retired all other
// local replicas of these slots.
func (s *Store) Seed(ctx context.Context, rec shardmap.Record, seed state.Seed) error {
	if err := outwaitLeases(ctx, rec.Shard); err != nil {
		return err
	}
	if err := s.createSeeded(ctx, rec, seed); err != nil {
		return fmt.Errorf("raftstore: seed shard %d: %w", rec.Shard, err)
	}
	_, err := s.awaitRecovered(ctx, rec.Shard, group.Recovery{MemberEpoch: rec.MemberEpoch})
	return err
}

func (s *Store) createSeeded(ctx context.Context, rec shardmap.Record, seed state.Seed) error {
	release, err := s.lifecycleTurn(ctx)
	if err != nil {
		return err
	}
	defer release()
	if len(rec.Replicas) != 1 || s.engine.Log().Info(uint64(rec.Shard)).Replica != 0 {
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
	batch := s.engine.Index().NewBatch() // the slots may still be covered
	if err = state.CreateSeeded(batch, rec, storage.Initial.Index, storage.Initial.Term, raft.EncodeConfiguration(transport.ConfigurationOf(rec)), seed); err == nil {
		err = batch.Commit()
	}
	if err := errors.Join(err, batch.Close()); err != nil {
		return err
	}
	return s.createAll(context.WithoutCancel(ctx), records, storage.Initial) // finds the state and starts the log
}
