package restores

import (
	"context"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/shardmap"
)

// round restores the slots of one change index. Streams read the backup, and the recorded changes follow.
type round struct {
	*restoring
	past   *backup.Past
	index  *changeIndex
	writes *errgroup.Group

	// changed writes the keys that changed after the backup, some of which begin with a record in it.
	changed *assembler
	turn    chan struct{} // guards changed; its holder may wait for the network
}

// block is up to blockSlots of a round.
type block struct {
	slots shardmap.Arc
	// changedKeys is a digest of the names in the change index, which the tally leaves out. They differ
	// between two attempts to restore the latest time.
	changedKeys uint64
	needsBackup bool // some of those keys begin with a record in the backup
	intact      bool // the target has all other keys, as the checkpoint describes them

	pending atomic.Int64 // its stream, and each key that is not written yet
	tally   tally        // under restoring.mu
}

// hold keeps the block, if any, out of the checkpoint until a call of release.
func (b *block) hold() {
	if b != nil {
		b.pending.Add(1)
	}
}

// release counts keys, and ends a hold on their block.
func (r *restoring) release(b *block, t tally) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.done.add(t)
	if b == nil {
		return
	}
	if b.tally.add(t); b.pending.Add(-1) == 0 {
		r.checkpoint.set(b.slots, b.tally)
	}
}

func (r *round) run(ctx context.Context) error {
	r.writes, ctx = errgroup.WithContext(ctx)
	r.changed, r.turn = newAssembler(r.newWriter(r.streams)), make(chan struct{}, 1)
	r.writes.Go(func() error {
		r.writeBackup(ctx)
		return r.writeChanges(ctx)
	})
	return r.writes.Wait()
}

// fail ends the round, whose context is ctx. No write starts afterward, so none can complete a collection
// that lacks a part.
func (r *round) fail(ctx context.Context, err error) {
	r.writes.Go(func() error { return err })
	<-ctx.Done()
}

// blocks divides the slots of the round.
func (r *round) blocks() (blocks []*block) {
	all := r.index.Slots
	for from := all.From - all.From%blockSlots; from < all.To; from += blockSlots {
		blocks = append(blocks, &block{slots: shardmap.Arc{From: max(from, all.From), To: min(from+blockSlots, all.To)}})
	}
	for key, last := range r.index.keys {
		b := blocks[shardmap.SlotOf([]byte(key))/blockSlots-all.From/blockSlots]
		b.changedKeys += digestOf(key, 0)
		b.needsBackup = b.needsBackup || last.source == inBackup
	}
	for p, version := range r.index.names.flushed { // an attempt that has not seen it has left other keys
		if all.Contains(p.slot) {
			blocks[p.slot/blockSlots-all.From/blockSlots].changedKeys += digestOf(p.db.String(), version)
		}
	}
	return blocks
}

// writeBackup runs a stream for the blocks that begin in each shard of the target. It returns when they
// have started all their writes, or when ctx has ended.
func (r *round) writeBackup(ctx context.Context) {
	var streams errgroup.Group
	streams.SetLimit(r.streams)
	blocks := r.blocks()
	for _, shard := range r.shards {
		own := slices.DeleteFunc(slices.Clone(blocks), func(b *block) bool { return !shard.Contains(b.slots.From) })
		streams.Go(func() error {
			s := &stream{assembler: newAssembler(r.newWriter(1))}
			if err := s.run(ctx, own); err != nil {
				r.fail(ctx, err)
			}
			return nil
		})
	}
	_ = streams.Wait() // their errors are the round's
}

// writeChanges completes the keys that changed after the backup.
func (r *round) writeChanges(ctx context.Context) error {
	restore := func(n int64, c *kvv1.Change) {
		if !r.index.Has(c.GetKey()) {
			return
		}
		if c.GetEphemeral() {
			r.done.EphemeralWrites++ // no other goroutine uses this field, or Txns
		}
		r.progress(len(c.GetKey()) + len(c.GetValue()))
		r.offerChanged(ctx, n, string(c.GetKey()), c.GetValue(), c.GetKind() == kvv1.ChangeKind_CHANGE_KIND_COLLECTION)
	}
	omit := func(version uint64, key []byte) {
		if r.index.Has(key) {
			r.done.Txns.omit(version)
		}
	}
	if err := r.eachChange(ctx, r.past, r.index.names.relabel(restore, func([]byte) {}), omit); err != nil {
		return err
	}
	r.changed.finish(ctx)
	r.changed.flush(ctx)
	for key, last := range r.index.keys {
		if last.source == nowhere && ctx.Err() == nil {
			r.changed.start(ctx, 1, len(key), func() error { return r.delete(ctx, key) })
		}
	}
	return ctx.Err()
}

// offerChanged takes a record or a change of a key in the index, and writes it if it belongs to the final state.
func (r *round) offerChanged(ctx context.Context, source int64, key string, value []byte, isPatch bool) {
	r.turn <- struct{}{}
	defer func() { <-r.turn }()
	last := r.index.keys[key]
	e := entry{key: key, value: value, expires: last.expires}
	if isPatch {
		r.changed.offer(ctx, source, e)
	} else if last.source == source {
		if _, due := r.expiryOf(e.expires); due { // a batch would delete such keys one after the other
			r.changed.start(ctx, 1, len(key), func() error { return r.expire(ctx, e) })
		} else {
			r.changed.put(ctx, e)
		}
	}
}
