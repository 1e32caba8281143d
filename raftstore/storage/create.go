package storage

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Every group begins with the same synthetic snapshot, so that a blank joiner can never
// replay from entry 1: it always lacks what came before InitialIndex.
const (
	InitialIndex = 10
	InitialTerm  = 5
)

// A blank replica, which joins a shard that runs elsewhere, begins below that: no leader
// has the next entry, so each sends it a snapshot.
const (
	BlankIndex = 2
	blankTerm  = 1
)

// Position is an entry of a log.
type Position struct{ Index, Term uint64 }

var (
	Initial = Position{InitialIndex, InitialTerm}
	Blank   = Position{BlankIndex, blankTerm}
)

// InitialLog is that of a replica whose state begins at the position.
func (p Position) InitialLog(shard shardmap.ShardID, replica shardmap.ReplicaID) logstore.InitialLog {
	return logstore.InitialLog{Group: uint64(shard), Replica: uint64(replica), Index: p.Index, Term: p.Term}
}

// WriteInitialState durably creates the state and then the logs of new replicas (L2). It may be retried.
func (e *Engine) WriteInitialState(records []shardmap.Record, begins Position) error {
	batch := e.state.NewBatch()
	created := make([]logstore.InitialLog, 0, len(records))
	for _, rec := range records {
		member, _ := rec.On(e.opts.Self) // admitted
		if applied, found, err := state.LoadApplied(statedb.Read(e.state), rec.Arc.From); err != nil || found {
			if err == nil && applied.Index == begins.Index && e.createdAs(rec, member.ID) {
				created = append(created, begins.InitialLog(rec.Shard, member.ID)) // an earlier Create got this far
				continue
			}
			return errors.Join(kverr.New(kverr.Conflict, "raftstore: shard %d already has state on this node", rec.Shard), err, batch.Close())
		}
		conf := raft.EncodeConfiguration(transport.ConfigurationOf(rec))
		if err := state.Create(batch, rec, begins.Index, begins.Term, conf); err != nil {
			return errors.Join(fmt.Errorf("raftstore: shard %d: create: %w", rec.Shard, err), batch.Close())
		}
		created = append(created, begins.InitialLog(rec.Shard, member.ID))
	}
	if err := errors.Join(batch.Commit(), batch.Close()); err != nil {
		return fmt.Errorf("raftstore: write records: %w", err)
	}
	return e.BeginLogs(created)
}

// BeginLogs has new replicas' logs begin, once their records are durable.
func (e *Engine) BeginLogs(created []logstore.InitialLog) error {
	e.opts.Failpoints.Hit(failpoint.CreateWritten)
	// Before the flush the records are nowhere but in memory, and a log whose
	// record was lost could not be replayed.
	if err := e.Flush(); err != nil {
		return fmt.Errorf("raftstore: flush records: %w", err)
	}
	e.opts.Failpoints.Hit(failpoint.CreateFlushed)
	if err := e.log.CreateLogs(created); err != nil {
		return fmt.Errorf("raftstore: write log boundaries: %w", err)
	}
	e.opts.Failpoints.Hit(failpoint.CreateLogged)
	return nil
}

// createdAs reports whether the record stored where this one would be is of the same
// replica: what is left of another's creation must not become this one's.
func (e *Engine) createdAs(rec shardmap.Record, replica shardmap.ReplicaID) bool {
	stored, found, err := state.ReadRecord(statedb.Read(e.state), rec.Arc.From)
	if err != nil || !found || stored.Shard != rec.Shard {
		return false
	}
	member, ok := stored.On(e.opts.Self)
	return ok && member.ID == replica
}

// IndexNewShards covers shards that begin empty, so that their first scan can use the index.
func (e *Engine) IndexNewShards(ctx context.Context, records []shardmap.Record) error {
	for _, rec := range records {
		if err := e.index.CoverEmpty(ctx, rec.Arc); err != nil {
			return fmt.Errorf("raftstore: shard %d: create: %w", rec.Shard, err)
		}
	}
	return nil
}
