package statedb

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb/gaps"
)

// Batch is what entries are applied to. It becomes an indexed one of Pebble's, which
// costs more per write, when an entry first reads: most never do.
type Batch struct {
	db      *DB
	gaps    gaps.View
	batch   *pebble.Batch
	indexed bool
	lookups lookups
	value   []byte // what Get returned last
	// heads has the heads of collections until the commit. Every command rewrites its head, and a busy
	// queue would otherwise fill the memtable with versions that nobody can read.
	heads     map[string][]byte
	headBytes int // of all that were set, which is at least their size
}

var _ state.Batch = (*Batch)(nil)

// NewBatch returns an empty batch.
func (db *DB) NewBatch() *Batch {
	return &Batch{db: db, gaps: db.gaps.NewView(), batch: db.DB.NewBatch()}
}

// Set is Pebble's, but keeps the gaps valid. Pebble's other writes must not set any key (GP1).
func (db *DB) Set(key, value []byte, opts *pebble.WriteOptions) error {
	view := db.gaps.NewView()
	view.Set(key)
	return view.Commit(func() error { return db.DB.Set(key, value, opts) })
}

// Set implements state.Writer.
func (b *Batch) Set(k, v []byte) error {
	b.gaps.Set(k)
	if !state.IsHead(k, v) {
		delete(b.heads, string(k))
		return b.batch.Set(k, v, nil)
	}
	if b.heads == nil {
		b.heads = make(map[string][]byte)
	}
	b.heads[string(k)] = append(b.heads[string(k)][:0], v...)
	b.headBytes += len(k) + len(v)
	return nil
}

// SetString implements state.StringSetter.
func (b *Batch) SetString(key, header, data []byte) error {
	b.gaps.Set(key)
	delete(b.heads, string(key))
	op := b.batch.SetDeferred(len(key), len(header)+len(data))
	copy(op.Key, key)
	copy(op.Value, header)
	copy(op.Value[len(header):], data)
	return op.Finish()
}

// Delete implements state.Writer.
func (b *Batch) Delete(k []byte) error {
	if state.IsElement(k) {
		b.gaps.DeleteCounted(k)
	} else {
		b.gaps.Delete(k)
	}
	delete(b.heads, string(k))
	return b.batch.Delete(k, nil)
}

// DeleteRange implements state.RangeDeleter.
func (b *Batch) DeleteRange(from, to []byte) error {
	if state.IsData(from) { // a head that is still held would return at the commit
		if err := b.writeHeads(); err != nil {
			return err
		}
	}
	return b.batch.DeleteRange(from, to, nil)
}

func (b *Batch) writeHeads() error {
	for key, head := range b.heads {
		if err := b.batch.Set([]byte(key), head, nil); err != nil {
			return err
		}
	}
	b.heads, b.headBytes = nil, 0
	return nil
}

// Get implements state.Batch. The apply loop is the only writer of its shard's
// keys, so what the database shows besides the batch does not change meanwhile.
func (b *Batch) Get(key []byte) ([]byte, bool, error) {
	if head, held := b.heads[string(key)]; held {
		b.value = append(b.value[:0], head...)
		return b.value, true, nil
	}
	if state.IsElement(key) && b.gaps.Absent(key) {
		return nil, false, nil
	}
	if err := b.index(); err != nil {
		return nil, false, err
	}
	value, found, err := b.lookups.get(b.value[:0], b.batch, key)
	if !found {
		return nil, false, err
	}
	b.value = value
	return value, true, err
}

// Walk implements state.Batch.
func (b *Batch) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	if state.AreElements(from, to) {
		return b.walkElements(from, to, reverse, visit)
	}
	if err := errors.Join(b.index(), b.writeHeads()); err != nil {
		return err
	}
	return Read(b.batch).Walk(from, to, reverse, visit)
}

func (b *Batch) walkElements(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	if err := b.index(); err != nil {
		return err
	}
	it, err := b.batch.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	return errors.Join(b.gaps.Walk(it, from, to, reverse, visit), it.Close())
}

func (b *Batch) index() error {
	if b.indexed {
		return nil
	}
	indexed := b.db.NewIndexedBatch()
	if err := indexed.Apply(b.batch, nil); err != nil {
		return errors.Join(err, indexed.Close())
	}
	plain := b.batch
	b.batch, b.indexed = indexed, true
	return plain.Close()
}

// Reader shows the database as it will be after the commit. It is valid until the batch is next used.
func (b *Batch) Reader() (Reader, error) {
	err := errors.Join(b.index(), b.writeHeads())
	return Read(b.batch), err
}

// Len is the size of the batch in bytes.
func (b *Batch) Len() int { return b.batch.Len() + b.headBytes }

// Commit applies the batch. It is durable after the next flush.
func (b *Batch) Commit() error {
	if err := errors.Join(b.lookups.close(), b.writeHeads(), b.sortRecords()); err != nil {
		return err
	}
	return b.gaps.Commit(func() error {
		err := b.batch.Commit(pebble.NoSync)
		if isClosed(b.db.opts.Failed) { // after Fatal, Pebble reports a commit that has not happened
			b.db.gaps.Forget()
		}
		return err
	})
}

// Close gives up what the batch holds.
func (b *Batch) Close() error { return errors.Join(b.lookups.close(), b.batch.Close()) }
