package keyindex

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
)

const (
	// A chunk ends at either limit. Its batch is small because the commits of all shards become
	// visible in order, and so wait for it.
	chunkReadBytes  = 512 << 10
	chunkWriteBytes = 8 << 10
	// After a chunk, a job rests restFactor times as long as it has worked, so it takes about a
	// quarter of one processor. On an idle node it does not rest.
	restFactor   = 3
	shortestRest = time.Millisecond
	longestRest  = 100 * time.Millisecond
)

// errInterrupted ends a job because the index has to be discarded.
var errInterrupted = errors.New("the key index is damaged")

// visitor adds what one key requires to a batch.
type visitor func(b *statedb.Batch, key []byte) error

// walk visits the keys in [from, to) at a limited pace. Each chunk reads a new view, so a long job
// pins no old tables.
func (ix *Index) walk(ctx context.Context, from, to []byte, visit visitor) (err error) {
	for from != nil {
		began := time.Now()
		if from, err = ix.chunk(from, to, visit); err != nil {
			return err
		}
		if err := ix.rest(ctx, began); err != nil {
			return err
		}
	}
	return nil
}

// chunk visits some keys and commits the batch. It returns the next key, or nil at the end.
func (ix *Index) chunk(from, to []byte, visit visitor) (next []byte, err error) {
	it, err := ix.db.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return nil, err
	}
	b := ix.db.NewBatch()
	defer func() { err = errors.Join(err, it.Close(), b.Close()) }()
	read := 0
	for ok := it.First(); ok; ok = it.NextPrefix() {
		if read >= chunkReadBytes || b.Len() >= chunkWriteBytes {
			next = slices.Clone(it.Key())
			break
		}
		value := it.LazyValue()
		read += len(it.Key()) + value.Len()
		if err := visit(b, it.Key()); err != nil {
			return nil, err
		}
	}
	return next, b.Commit() // Close returns the iterator's error
}

// rest follows a chunk that began at some time. It lasts for as long as background writes are paused.
func (ix *Index) rest(ctx context.Context, began time.Time) error {
	var d time.Duration
	if !ix.opts.Idle() {
		d = min(max(restFactor*time.Since(began), shortestRest), longestRest)
	}
	for ; ; d = pollEvery {
		switch err := clock.Sleep(ctx, d); {
		case err != nil:
			return err
		case ix.damaged.Load():
			return errInterrupted
		case !ix.opts.Paused():
			return nil
		}
	}
}
