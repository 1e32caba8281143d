package executor

import (
	"context"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// Flush deletes all keys of the database in its context.
type Flush struct {
	executor *Executor
	ctx      context.Context
	token    string // of the snapshot whose keys are deleted, if there is one
}

// BeginFlush deletes nothing yet. If sparesNewKeys is set, it opens a snapshot, so that the flush leaves alone
// the keys that are created later. Emptying the database matters more, so a flush that gets no snapshot, or
// loses it, deletes the current keys instead. The caller must close the flush.
func (e *Executor) BeginFlush(ctx context.Context, sparesNewKeys bool) (*Flush, error) {
	if err := e.authorizeFlush(ctx); err != nil { // opening a snapshot can make writers wait
		return nil, err
	}
	f := &Flush{executor: e, ctx: ctx}
	if sparesNewKeys {
		f.token, _ = e.OpenSnapshot(ctx, []client.Keys{client.All()})
	}
	return f, nil
}

// Run is DeleteRange for all keys of some slots.
func (f *Flush) Run(slots []shardmap.Arc) (deleted uint64, err error) {
	e, ctx := f.executor, f.ctx
	if err := e.authorizeDeleteRange(ctx, client.All()); err != nil {
		return 0, err
	}
	if f.token != "" {
		var finished bool
		if deleted, finished, err = f.deleteSnapshot(slots); finished || err != nil {
			return deleted, err
		}
	}
	more, err := e.deleteRange(ctx, client.All(), slots)
	if err != nil && deleted > 0 && kverr.KindOf(err) != kverr.OutcomeUnknown { // X4
		err = partlyDeleted(err)
	}
	return deleted + more, err
}

// deleteSnapshot deletes a key even if it has changed since. It may have been amended, as by INCR or HSET, and
// would then keep its old data. If the snapshot cannot be read, the result is unfinished, but no error.
func (f *Flush) deleteSnapshot(slots []shardmap.Arc) (deleted uint64, finished bool, err error) {
	snapshot := f.executor.Snapshot(f.token)
	// A key may have gone long ago, and watches would report an unconditional delete as a second removal.
	d := &rangeDelete{Executor: f.executor, condition: kvv1.Condition_CONDITION_PRESENT}
	deleted, err = d.deleteAll(f.ctx, func(yield func(string, error) bool) {
		for _, arc := range slots {
			for item, err := range snapshot.Scan(f.ctx, client.All().InSlots(arc), client.KeysOnly()) {
				if err != nil || !yield(item.Key, nil) {
					return
				}
			}
		}
		finished = true
	})
	return deleted, finished, err
}

// Close frees the snapshot. A node that it does not reach drops its part later.
func (f *Flush) Close() {
	if f.token != "" {
		_, _ = f.executor.CloseSnapshot(f.ctx, f.token)
	}
}
