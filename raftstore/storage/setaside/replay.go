package setaside

import (
	"context"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// flushBytes is how much a replay writes before it waits for a flush. This bounds its memory.
	flushBytes = 8 << 20
	// neverStall replaces Pebble's thresholds for write stalls, which cannot be canceled.
	neverStall = 1 << 20
)

// replayer applies Raft logs to a checkpoint. Nobody can tell any more which entries were committed,
// so it applies all of them, as a recovery from this replica would have done.
type replayer struct {
	archive   *Archive
	from      Source
	db        *statedb.DB
	replica   *Replica
	unflushed int

	uncommitted *statedb.Batch // if set, it takes all writes instead of db
}

// replay brings a replica's checkpoint up to the end of its log, and completes its description.
func (a *Archive) replay(ctx context.Context, from Source, r *Replica) (err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	options := a.pebbleOptions()
	options.MemTableSize = 2 * flushBytes
	options.MemTableStopWritesThreshold, options.L0StopWritesThreshold = neverStall, neverStall
	options.Levels[0].FilterPolicy = bloom.FilterPolicy(10)
	options.EventListener.BackgroundError = cancel // Pebble would retry a failed flush forever
	db, err := pebble.Open(a.path(r.ID, stateDir), options)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()

	p := replayer{archive: a, from: from, db: statedb.Wrap(db), replica: r}
	err = p.applyLog(ctx, r.Slots.From, r.ID, nil)
	if isDamage(err) {
		// The error may quote keys, which do not belong in the status.
		a.o.Logger.Error("could not apply the whole log of a set-aside replica", "shard", r.Shard, "replica", r.ID, "err", err)
		r.Warnings = append(r.Warnings, "its log could not be applied to the end; the node has logged why")
	} else if err != nil {
		return err
	}
	err = p.flush(ctx)
	r.Bytes = db.Metrics().DiskSpaceUsage()
	return err
}

// applyLog replays the replica whose slots begin at first. With a merge, it stops at that merge's freeze.
func (p *replayer) applyLog(ctx context.Context, first shardmap.Slot, id shardmap.ReplicaID, until *state.Merge) error {
	data, err := p.read()
	if err != nil {
		return err
	}
	m, found, err := state.Load(data, first)
	if err != nil {
		return err
	}
	if !found {
		return kverr.New(kverr.Internal, "no shard begins at slot %d", first)
	}
	applied, _ := m.Applied()
	err = eachEntry(p.from.Log(m.Record().Shard, id), applied, func(entry *raft.Log) (bool, error) {
		if lineage := m.Lineage(); until != nil && lineage.Frozen() && lineage.Merge.Same(until) {
			return false, nil
		}
		return true, p.applyEntry(ctx, m, entry)
	})
	p.replica.Version = max(p.replica.Version, m.LastVersion())
	if intents, _ := m.OpenTxns(); until == nil && len(intents) > 0 {
		p.replica.Warnings = append(p.replica.Warnings,
			fmt.Sprintf("it lacks the writes of unresolved cross-shard transactions (prepared parts: %d)", len(intents)))
	}
	return err
}

// applyEntry commits one entry, and follows a merge or split into the other shard's log.
func (p *replayer) applyEntry(ctx context.Context, m *state.Machine, entry *raft.Log) error {
	if merge, is := mergeIn(entry); is && m.Takes(&merge, entry.Term) {
		if err := p.freezeNeighbor(ctx, &merge); err != nil {
			return err
		}
	}
	before := m.Record().Arc
	if err := p.write(ctx, func(batch *statedb.Batch) error { return p.apply(batch, m, entry) }); err != nil {
		return err
	}
	after := m.Record().Arc
	p.replica.Slots.To = max(p.replica.Slots.To, after.To)
	if wasSplit := after.To < before.To; !wasSplit {
		return nil
	}
	child := m.Lineage().Child
	member, _ := child.On(p.from.Self)
	return p.applyLog(ctx, child.Arc.From, member.ID, nil)
}

func (p *replayer) apply(batch *statedb.Batch, m *state.Machine, l *raft.Log) (err error) {
	switch {
	case l.Type == raft.LogConfiguration:
		err = p.from.ApplyConfiguration(m, batch, l)
	case state.IsSplit(l.Data):
		_, err = m.ApplySplit(batch, l.Index, l.Term, l.Data)
	case state.IsMerge(l.Data):
		var data statedb.Reader
		if data, err = p.read(); err == nil {
			_, err = m.ApplyMerge(batch, data, l.Index, l.Term, l.Data)
		}
	case state.IsDiscard(l.Data):
		_, err = m.ApplyDiscard(batch, l.Index, l.Term, l.Data)
	case state.IsSiteSwitch(l.Data):
		_, err = m.ApplySiteSwitch(batch, l.Index, l.Term, l.Data)
	case state.IsRestoreSwitch(l.Data):
		err = m.ApplyRestoreSwitch(batch, l.Index, l.Term, l.Data)
	case state.IsLeaseSwitch(l.Data):
		_, err = m.ApplyLeaseSwitch(batch, l.Index, l.Term, l.Data)
	default:
		_, _, err = m.ApplyEntry(batch, l.Index, l.Term, l.Data)
	}
	if err == nil {
		err = m.Finish(batch)
	}
	if err != nil {
		return fmt.Errorf("shard %d, index %d: %w", m.Record().Shard, l.Index, err)
	}
	return nil
}

// read returns the data with all writes so far.
func (p *replayer) read() (statedb.Reader, error) {
	if p.uncommitted != nil {
		return p.uncommitted.Reader()
	}
	return statedb.Read(p.db), nil
}

func (p *replayer) write(ctx context.Context, fill func(*statedb.Batch) error) (err error) {
	if p.uncommitted != nil {
		return fill(p.uncommitted)
	}
	batch := p.db.NewBatch()
	defer func() { err = errors.Join(err, batch.Close()) }()
	if err := fill(batch); err != nil {
		return err
	}
	bytes := batch.Len()
	if err := batch.Commit(); err != nil {
		return err
	}
	return p.wrote(ctx, bytes)
}

// freezeNeighbor puts the right shard of a merge into the state in which it was merged. That replica
// is either in the checkpoint, or has left the store for the archive already.
func (p *replayer) freezeNeighbor(ctx context.Context, merge *state.Merge) error {
	right, _ := merge.Right.On(p.from.Self)
	if !p.archive.has(merge.Right.Shard, right.ID) {
		return p.applyLog(ctx, merge.Right.Arc.From, right.ID, merge)
	}
	start, end := state.Span(merge.Right.Arc)
	err := p.write(ctx, func(batch *statedb.Batch) error { return batch.DeleteRange(start, end) }) // a new replica may have the slots
	if err != nil {
		return err
	}
	return p.archive.Read(right.ID, func(_ Replica, data statedb.Reader) error {
		return data.Scan(start, end, func(key, value []byte) error {
			return p.write(ctx, func(batch *statedb.Batch) error { return batch.Set(key, value) })
		})
	})
}

func (p *replayer) wrote(ctx context.Context, bytes int) error {
	p.unflushed += bytes
	if p.unflushed < flushBytes {
		return context.Cause(ctx)
	}
	return p.flush(ctx)
}

func (p *replayer) flush(ctx context.Context) error {
	if err := p.archive.needRoom(p.unflushed); err != nil {
		return err
	}
	p.unflushed = 0
	flushed, err := p.db.AsyncFlush()
	if err != nil {
		return err
	}
	select {
	case <-flushed:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
