package applied

import (
	"context"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/raftstore/storage"
)

// IsDurable reports whether the replica's state up to an index would outlast a crash.
func (a *Replica) IsDurable(index uint64) (bool, error) {
	durable, found, err := a.engine.DurableApplied(a.shard, a.Record().Arc.From)
	return found && durable.Index >= index, err
}

// FlushUpTo makes the state durable up to a version. It fails if now, which Current has returned, is
// still below that version.
func (a *Replica) FlushUpTo(ctx context.Context, now *State, version uint64) error {
	if a.flushedUpTo.Load() >= version {
		return nil
	}
	if now.Version < version {
		return fmt.Errorf("its replica of shard %d is catching up", a.shard)
	}
	durable, _, err := a.engine.DurableApplied(a.shard, now.Record.Arc.From)
	if err == nil && durable.LastVersion < version {
		if !a.engine.Space().TakesFlush() {
			return fmt.Errorf("it needs more free disk space to flush shard %d", a.shard)
		}
		err = a.engine.FlushWithin(ctx)
	}
	if err != nil {
		return fmt.Errorf("shard %d is not flushed yet: %w", a.shard, err)
	}
	a.flushedUpTo.Store(version)
	return nil
}

// FlushTimeout is how long an ingest waits for its flush.
const FlushTimeout = 15 * time.Second

// Flush flushes the state unless all of the replica's is durable: what an ingest
// replaces must not be in a memtable, which would be flushed above the new tables, or
// make every shard's applies wait for its flush, or cost a snapshot that is opened
// meanwhile its data (see excise). A flush that a full disk holds up is given up: the
// leader sends another snapshot.
func (a *Replica) Flush(ctx context.Context) error {
	durable, found, err := a.engine.DurableApplied(a.shard, a.Record().Arc.From)
	if err != nil || found && durable.Index == a.Current().Index {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, FlushTimeout)
	defer cancel()
	if err := a.engine.FlushWithin(ctx); err != nil {
		return fmt.Errorf("shard %d: before an ingest: %w", a.shard, err)
	}
	return nil
}

// WithdrawIndex flushes ahead of an ingest, so that Raft's main loop need not wait for it.
func (a *Replica) WithdrawIndex(ctx context.Context) error {
	if !a.engine.Acquire() {
		return storage.ErrStopped
	}
	defer a.engine.Release()
	ctx, cancel := context.WithTimeout(ctx, FlushTimeout)
	defer cancel()
	return a.engine.Index().Withdraw(ctx, a.Record().Arc)
}
