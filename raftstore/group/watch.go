package group

import (
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// Watch is a position in the changes of a shard, as one replica remembers them. It
// skips, repeats and reorders nothing (P6): changes come in the order of their
// versions, those of one version together, and when some are not remembered any
// more it says Compacted. Without Retain it holds nothing but what it was given last. The
// apply loop never waits for it. One goroutine at a time uses it.
type Watch struct {
	group  *Group
	reader *changes.Reader
}

// Watch begins after a version that the shard has given out, or 0; or, with now,
// after everything that was acknowledged before the call, for which it waits, until
// ctx ends. Any replica will do.
//
// Errors: Compacted; Invalid when the shard has not given the version out; those of
// a linearizable Read.
func (g *Group) Watch(ctx context.Context, after uint64, now bool) (*Watch, error) {
	if err := g.role.ServesNobody(); err != nil {
		return nil, err
	}
	_, _, last := g.changes.Load().Size()
	if now || after > last { // the token may be ahead of this replica, but not of the shard
		if _, err := g.reads.Await(ctx, replica.ReadSpec{AnyReplica: true}); err != nil {
			return nil, err
		}
		// Not the buffer's version: that stops when the replica begins to stop, and applying does not.
		if last = g.applied.Current().Version; !now && after > last {
			return nil, kverr.New(kverr.Invalid, "shard %d is at version %d and has not reached version %d: the token is from "+
				"another cluster or from writes that the shard has lost; read the keys again", g.shard, last, after)
		}
	}
	return g.watchOf(g.changes.Load().Reader(after, now))
}

// Tail begins after the last change that was applied here, without asking whether that is current.
func (g *Group) Tail() (*Watch, error) {
	if err := g.role.ServesNobody(); err != nil {
		return nil, err
	}
	return g.watchOf(g.changes.Load().Reader(0, true))
}

// Seams returns the merges in the change buffer and in the history files, in no order.
func (g *Group) Seams() []state.Seam {
	buffer := g.changes.Load()
	return slices.Concat(buffer.Seams, g.engine.History().Seams(buffer.Slots))
}

// Fork returns another position in the same history, even if a split or merge has ended it.
// Errors are those of Take.
func (w *Watch) Fork(after uint64) (*Watch, error) { return w.group.watchOf(w.reader.Fork(after)) }

func (g *Group) watchOf(r *changes.Reader, err error) (*Watch, error) {
	if err != nil {
		return nil, err
	}
	g.batches.Suspend()
	return &Watch{g, r}, nil
}

// Ready is closed once Take may have more than it had before the call.
func (w *Watch) Ready() <-chan struct{} { return w.reader.Ready() }

// Take returns the next changes, about most bytes of them and at least one entry's,
// or none. A part is what one entry of the log did. Everything is shared: it must
// not be changed. Errors: Compacted when the watch was too slow, or the replica was
// replaced by a snapshot; Unavailable when the replica stops.
func (w *Watch) Take(most int) (parts [][]state.Change, err error) {
	w.group.batches.Suspend()
	return w.reader.Take(int64(most))
}

// Retain makes the replica keep the changes that this watch has yet to take, as far as the node's
// reserve allows, until release is called.
func (w *Watch) Retain() (release func()) { return w.reader.Retain(w.group.env.WatchReserve) }

// UpTo is the version up to which everything was given out.
func (w *Watch) UpTo() uint64 { return w.reader.UpTo() }

// Record is the shard's record as last applied here, with the slots whose changes the watch gives.
// When the shard gets others the watch ends.
func (w *Watch) Record() shardmap.Record {
	rec := w.group.Record()
	rec.Arc = w.reader.Slots()
	return rec
}

// Confirm asks whether this replica has applied all that was acknowledged age ago. From
// one that is cut off no changes come either, and its watchers would take that for a
// shard without writes. The channel delivers nil, or why that is not known after limit.
func (w *Watch) Confirm(age, limit time.Duration) <-chan error {
	done := make(chan error, 1)
	r := &replica.Read{ReadSpec: replica.ReadSpec{Level: replica.BoundedStale, MaxAge: age}, Deadline: time.Now().Add(limit)}
	r.Done = func(_ []replica.Value, _ uint64, err error) { done <- err }
	w.group.Get(r)
	return done
}
