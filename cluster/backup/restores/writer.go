package restores

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/semaphore"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup"
)

const (
	// A stream has up to batchesAtOnce in flight, each with batchKeys or batchBytes and one more value.
	batchesAtOnce = 2
	batchKeys     = 1024
	batchBytes    = 256 << 10
	// singleBytes is the least room that a delete or the patch of a collection takes.
	singleBytes = 2 << 10
)

// writer starts the writes of a round, and collects values into batches. It is not safe for concurrent
// use. Once the round has failed, it drops all writes, and so their blocks never finish.
type writer struct {
	*round
	room *semaphore.Weighted // bytes in flight

	batch          []entry
	bytes, maxKeys int // of the batch
}

// entry is a key to be written.
type entry struct {
	key     string
	value   []byte
	expires uint64
	block   *block // nil if the key changed after the backup
}

func (r *round) newWriter(streams int) *writer {
	return &writer{round: r, room: semaphore.NewWeighted(int64(streams) * batchesAtOnce * batchBytes)}
}

// start runs a write in the background as soon as it may, and reports whether it has started.
func (w *writer) start(ctx context.Context, keys, bytes int, write func() error) bool {
	room := int64(min(batchBytes, max(bytes, singleBytes)))
	if err := backup.WaitForBytes(ctx, w.rate, bytes); err != nil {
		w.fail(ctx, err)
		return false
	}
	if err := w.room.Acquire(ctx, room); err != nil {
		w.fail(ctx, err)
		return false
	}
	done, err := w.pacer.Admit(ctx, keys)
	if err != nil {
		w.fail(ctx, err)
		return false
	}
	w.writes.Go(func() error {
		defer w.room.Release(room)
		defer done()
		return write()
	})
	return true
}

// put adds a value to the batch.
func (w *writer) put(ctx context.Context, e entry) {
	if len(w.batch) == 0 {
		w.maxKeys = min(batchKeys, w.pacer.Window()/(batchesAtOnce*w.streams))
		w.batch = make([]entry, 0, w.maxKeys)
	}
	e.block.hold()
	w.batch = append(w.batch, e)
	w.bytes += len(e.key) + len(e.value)
	if len(w.batch) >= w.maxKeys || w.bytes >= w.rate.Burst() {
		w.flush(ctx)
	}
}

func (w *writer) flush(ctx context.Context) {
	if batch := w.batch; len(batch) > 0 {
		w.start(ctx, len(batch), w.bytes, func() error { return w.putAll(ctx, batch) })
	}
	w.batch, w.bytes = nil, 0
}

// putAll writes the values that have not expired.
func (r *restoring) putAll(ctx context.Context, batch []entry) (err error) {
	live, pairs, expiries := batch[:0], make([]client.KV, 0, len(batch)), make([]Expiry, 0, len(batch))
	for _, e := range batch {
		if expiry, due := r.expiryOf(e.expires); !due {
			live, pairs, expiries = append(live, e), append(pairs, client.KV{Key: r.only.nameOf(e.key), Value: e.value}), append(expiries, expiry)
		} else if err := r.expire(ctx, e); err != nil {
			return err
		}
	}
	for i, result := range putBatch(ctx, r.to, pairs, expiries) {
		if failure := r.conclude(live[i], tally{}, result.Version, result.Err); err == nil {
			err = failure
		}
	}
	return err
}

func putBatch(ctx context.Context, to Target, pairs []client.KV, expiries []Expiry) []client.WriteResult {
	if to, is := to.(ShardedTarget); is {
		return to.PutBatch(ctx, pairs, expiries)
	}
	results := make([]client.WriteResult, len(pairs))
	for i, kv := range pairs {
		results[i].Err = to.Put(ctx, kv.Key, kv.Value, expiries[i])
	}
	return results
}

// expire counts a key that has expired. If it changed after the backup, an earlier value may be in the target.
func (r *restoring) expire(ctx context.Context, e entry) error {
	r.release(e.block, tally{Due: 1})
	if e.block == nil {
		return r.delete(ctx, e.key)
	}
	return nil
}

// conclude counts a key by the outcome of its write. If that has succeeded, it adds t as well.
func (r *restoring) conclude(e entry, t tally, version uint64, err error) error {
	switch {
	case err == nil:
		t.add(e.tally(version))
	case errors.Is(err, ErrExists):
		t = tally{existing: 1}
	default:
		return fmt.Errorf("key %q: %w", r.only.nameOf(e.key), err)
	}
	r.release(e.block, t)
	return nil
}

// tally describes the key once it is in the target.
func (e entry) tally(version uint64) tally {
	t := tally{Records: 1, Digest: digestOf(e.key, version)}
	if e.expires != 0 {
		t.Expiring = 1
	}
	return t
}

func (r *restoring) delete(ctx context.Context, key string) error {
	if err := r.to.Delete(ctx, r.only.nameOf(key)); err != nil {
		return fmt.Errorf("key %q: %w", key, err)
	}
	return nil
}
