package keyindex

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// runBytes is the memory at which a run ends. Longer runs save little more, and take longer to sort.
const runBytes = 4 << 20

// sortedRun holds entries that the builder has yet to write. The keys of a slot are spread over the
// whole index, so inserting them as they are read would miss the CPU's caches at every step.
type sortedRun struct {
	data    []byte
	entries []extent
}

type extent struct{ from, to uint32 }

func (r *sortedRun) entry(e extent) []byte { return r.data[e.from:e.to] }

func (r *sortedRun) full() bool { return len(r.data)+8*len(r.entries) >= runBytes }

// add is a visitor.
func (r *sortedRun) add(_ *statedb.Batch, key []byte) error {
	if _, userKey, ok := indexed(key); ok {
		from := len(r.data)
		r.data = Key(r.data, userKey)
		r.entries = append(r.entries, extent{uint32(from), uint32(len(r.data))})
	}
	return nil
}

// readRun replaces a run with the entries of the first keys in [from, to). It returns the next key,
// or nil at the end.
func (ix *Index) readRun(ctx context.Context, r *sortedRun, from, to []byte) (next []byte, err error) {
	r.data, r.entries = r.data[:0], r.entries[:0]
	ix.deleted.Store(new(deletedKeys))
	for {
		began := time.Now()
		if from, err = ix.chunk(from, to, r.add); err != nil || from == nil || r.full() {
			return from, err
		}
		if err := ix.rest(ctx, began); err != nil {
			return nil, err
		}
	}
}

// writeRun commits the entries of a run in key order.
func (ix *Index) writeRun(ctx context.Context, r *sortedRun) (err error) {
	began := time.Now()
	slices.SortFunc(r.entries, func(a, b extent) int { return bytes.Compare(r.entry(a), r.entry(b)) })
	for left := r.entries; ; began = time.Now() {
		if left, err = ix.writeChunk(r, left); err != nil {
			return err
		}
		if err := ix.rest(ctx, began); err != nil || len(left) == 0 {
			return err
		}
	}
}

// writeChunk commits the first of some entries, and returns the others.
func (ix *Index) writeChunk(r *sortedRun, entries []extent) (left []extent, err error) {
	b := ix.db.NewBatch()
	defer func() { err = errors.Join(err, b.Close()) }()
	for size := 0; len(entries) > 0 && size < chunkWriteBytes; entries = entries[1:] {
		entry, exists := r.entry(entries[0]), true
		if key := UserKey(entry); ix.deleted.Load().mayHave(key) {
			_, exists, err = statedb.Read(ix.db).Get(state.DataKey(nil, shardmap.SlotOf(key), key))
		}
		if err == nil && exists {
			err = b.Set(entry, nil)
		}
		if err != nil {
			return nil, err
		}
		size += len(entry) + 3 // a kind and two lengths
	}
	return entries, b.Commit()
}

// deletedKeys is a Bloom filter of the keys that were deleted since a run began. The builder looks
// those up again. Otherwise each short-lived key would leave an entry for all later scans to skip.
type deletedKeys [2048]atomic.Uint64

// add does nothing if d is nil.
func (d *deletedKeys) add(key []byte) {
	if d != nil {
		word, bit := d.locate(key)
		word.Or(bit)
	}
}

func (d *deletedKeys) mayHave(key []byte) bool {
	word, bit := d.locate(key)
	return word.Load()&bit != 0
}

func (d *deletedKeys) locate(key []byte) (word *atomic.Uint64, bit uint64) {
	hash := xxhash.Sum64(key)
	return &d[hash/64%uint64(len(d))], 1 << (hash % 64)
}
