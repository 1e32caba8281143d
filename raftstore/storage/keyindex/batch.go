package keyindex

import (
	"bytes"
	"sync/atomic"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// Batch is a batch of the state database that keeps the index in step with the data keys that it
// writes. The state machine writes through it, so no operation can miss the index.
type Batch struct {
	*statedb.Batch
	indexes bool
	open    *atomic.Int32 // counts this batch until Close

	known       *knownKeys
	deleted     *atomic.Pointer[deletedKeys]
	uncommitted bool // known may have keys that only this batch has written

	index   *Index
	flushed *Slots // nil unless DeleteRange has left entries without keys

	entry  []byte // scratch
	exists []byte // the key that Get found last, unless it was deleted since
	inline [2][inlineKey]byte
}

// inlineKey is how long a key may be before a batch has to allocate for it.
const inlineKey = 96

var (
	_ state.Batch        = (*Batch)(nil)
	_ state.RangeDeleter = (*Batch)(nil)
	_ state.StringSetter = (*Batch)(nil)
)

// NewBatch returns an empty batch. The caller closes it exactly once. Until then, nothing else may
// change the slots that it writes to.
func (ix *Index) NewBatch() *Batch {
	b := &Batch{Batch: ix.db.NewBatch(), known: ix.known, deleted: &ix.deleted, index: ix}
	b.entry, b.exists = b.inline[0][:0], b.inline[1][:0]
	b.indexes, b.open = ix.batches.join()
	return b
}

// Get implements state.Batch.
func (b *Batch) Get(key []byte) ([]byte, bool, error) {
	value, found, err := b.Batch.Get(key)
	if found {
		b.exists = append(b.exists[:0], key...)
	}
	return value, found, err
}

// Set implements state.Writer.
func (b *Batch) Set(key, value []byte) error {
	if err := b.addEntry(key); err != nil {
		return err
	}
	return b.Batch.Set(key, value)
}

// SetString implements state.StringSetter.
func (b *Batch) SetString(key, header, data []byte) error {
	if err := b.addEntry(key); err != nil {
		return err
	}
	return b.Batch.SetString(key, header, data)
}

// addEntry indexes a key. A key that is known to exist needs no new entry: it has one, or its
// slot is not covered and the builder has yet to reach it. A key is known if it was just read, or
// written recently.
func (b *Batch) addEntry(key []byte) error {
	if _, userKey, ok := indexed(key); ok && b.indexes && !bytes.Equal(key, b.exists) && !b.known.add(userKey) {
		b.entry, b.uncommitted = Key(b.entry[:0], userKey), true
		return b.Batch.Set(b.entry, nil)
	}
	return nil
}

// Delete implements state.Writer.
func (b *Batch) Delete(key []byte) error {
	_, userKey, ok := indexed(key)
	if ok { // also while the index is being discarded
		b.known.forget(userKey)
		b.deleted.Load().add(userKey)
	}
	if ok && b.indexes {
		b.entry, b.exists = Key(b.entry[:0], userKey), b.exists[:0]
		if err := b.Batch.Delete(b.entry); err != nil {
			return err
		}
	}
	return b.Batch.Delete(key)
}

// DeleteRange implements state.RangeDeleter. The entries of data keys are spread over the whole index, so
// it leaves them to a sweep.
func (b *Batch) DeleteRange(from, to []byte) error {
	if slot, err := state.SlotOfKey(from); err == nil && state.IsData(from) {
		b.known.forgetAll()
		b.exists = b.exists[:0]
		if b.flushed == nil {
			b.flushed = new(Slots)
		}
		b.flushed.Add(shardmap.Arc{From: slot, To: slot + 1})
	}
	return b.Batch.DeleteRange(from, to)
}

// Commit applies the batch. It is durable after the next flush.
func (b *Batch) Commit() error {
	err := b.Batch.Commit()
	if err == nil {
		b.uncommitted = false
	}
	if err == nil && b.flushed != nil && b.indexes {
		b.index.noteFlushed(b.flushed)
	}
	return err
}

// Close releases the batch.
func (b *Batch) Close() error {
	defer b.open.Add(-1)
	if b.uncommitted {
		b.known.forgetAll()
	}
	return b.Batch.Close()
}

// batches decides whether new batches write entries. A batch keeps the mode in which it began, so
// a change takes full effect only when the batches of the other mode are closed.
type batches struct {
	indexing      atomic.Bool
	with, without atomic.Int32 // open batches by mode
}

func (s *batches) count(indexing bool) *atomic.Int32 {
	if indexing {
		return &s.with
	}
	return &s.without
}

// join counts a new batch under the current mode.
func (s *batches) join() (indexing bool, open *atomic.Int32) {
	for {
		indexing = s.indexing.Load()
		open = s.count(indexing)
		if open.Add(1); s.indexing.Load() == indexing {
			return indexing, open
		}
		open.Add(-1)
	}
}

// all reports whether every open batch and every new one has the given mode.
func (s *batches) all(indexing bool) bool {
	return s.indexing.Load() == indexing && s.count(!indexing).Load() == 0
}
