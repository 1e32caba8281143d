package storage

import (
	"context"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Flush makes the state durable unless the store is dead, dies of it or stops. The
// state database has no log of its own: what is not flushed is replayed from the
// Raft log at the next start. On a full disk it waits for space.
func (e *Engine) Flush() error { return e.FlushWithin(context.Background()) }

// FlushWithin is flush, but gives up when ctx ends.
func (e *Engine) FlushWithin(ctx context.Context) error {
	select {
	case <-e.stopping:
		return kverr.New(kverr.Closed, "raftstore: the store is stopping and will flush during shutdown")
	default:
		return e.state.FlushUntil(ctx, e.stopping)
	}
}

// LastFlush is that of a stop. It ends with ctx, and does not begin on a disk without
// room.
func (e *Engine) LastFlush(ctx context.Context) error {
	if !e.space.TakesFlush() {
		e.opts.Logger.Warn("no disk space to flush the state database; the next start replays the Raft log", "dir", e.opts.Dir)
		return nil
	}
	return e.state.FlushUntil(ctx, nil)
}

// DurableApplied reads what a crash would leave of a shard. Another one may have had its first slot
// before.
func (e *Engine) DurableApplied(shard shardmap.ShardID, from shardmap.Slot) (state.AppliedState, bool, error) {
	if !e.lateReads.TryRLock() {
		return state.AppliedState{}, false, ErrStopped
	}
	defer e.lateReads.RUnlock()
	rec, found, err := state.ReadRecord(e.state.Durable(), from)
	if err != nil || !found || rec.Shard != shard {
		return state.AppliedState{}, false, err
	}
	return state.LoadApplied(e.state.Durable(), from)
}

// Excise takes an arc out of the state database, durably. The flush first: an
// overlapping memtable would make all shards' applies wait for one during the
// excise, and Pebble 2.1.7 panics, or takes data from it, where a snapshot for a follower
// is opened meanwhile that needs a memtable too. On a full disk it waits for space until
// ctx ends.
func (e *Engine) Excise(ctx context.Context, arc shardmap.Arc) error {
	defer e.space.ForceFlushes()() // or moving a replica away would not relieve a full disk (AD5)
	if err := e.FlushWithin(ctx); err != nil {
		return err
	}
	from, to := state.Span(arc)
	return e.index.Remove(ctx, arc, func() error { return e.state.Excise(context.Background(), from, to) })
}
