package statedb

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"
)

// This file lets a large batch read and write in key order, so that each search finds most of its path
// in the CPU's caches (docs/design/storage.md).

const (
	// minAscending is how many lookups in key order make an iterator worthwhile. For scattered keys it
	// is slower than a Get, which stops at the first level that has the key.
	minAscending = 12
	// A batch is sorted if it has at least minSorted records, of at most maxSortedBytes on average.
	minSorted      = 256
	maxSortedBytes = 1 << 10
)

// lookups reads single keys of an indexed batch.
type lookups struct {
	last      []byte   // the previous key
	inline    [64]byte // spares last an allocation
	ascending int
	it        *pebble.Iterator // nil until it is needed
}

// get appends the value of a key to dst.
func (l *lookups) get(dst []byte, batch *pebble.Batch, key []byte) (_ []byte, found bool, err error) {
	if l.inOrder(key) {
		return l.seek(dst, batch, key)
	}
	value, closer, err := batch.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return dst, false, nil
	}
	if err != nil {
		return dst, false, err
	}
	dst = append(dst, value...)
	return dst, true, closer.Close()
}

// inOrder reports whether key continues a long series of ascending ones.
func (l *lookups) inOrder(key []byte) bool {
	if l.last == nil {
		l.last = l.inline[:0]
	}
	if l.ascending++; bytes.Compare(key, l.last) <= 0 {
		l.ascending = 0
	}
	l.last = append(l.last[:0], key...)
	return l.ascending >= minAscending
}

func (l *lookups) seek(dst []byte, batch *pebble.Batch, key []byte) (_ []byte, found bool, err error) {
	if l.it != nil {
		l.it.SetOptions(coldPointReads) // This shows it the batch's newer writes.
	} else if l.it, err = batch.NewIter(coldPointReads); err != nil {
		return dst, false, err
	}
	if !l.it.SeekPrefixGE(key) {
		return dst, false, l.it.Error()
	}
	value, err := l.it.ValueAndErr()
	return append(dst, value...), err == nil, err
}

func (l *lookups) close() error {
	it := l.it
	if l.it = nil; it == nil {
		return nil
	}
	return it.Close()
}

// record is a set or a delete in a batch.
type record struct {
	key, value []byte
	deletes    bool
}

// sortRecords replaces a large batch by one that has the same records in key order.
func (b *Batch) sortRecords() (err error) {
	count := int(b.batch.Count())
	if count < minSorted || b.batch.Len() > count*maxSortedBytes {
		return nil
	}
	records, order, reader := make([]record, count), make([]int32, count), b.batch.Reader()
	for i := range records {
		kind, key, value, _, err := reader.Next()
		if err != nil || kind == pebble.InternalKeyKindRangeDelete { // Its effect depends on its place.
			return err
		}
		records[i], order[i] = record{key, value, kind == pebble.InternalKeyKindDelete}, int32(i)
	}
	slices.SortFunc(order, func(i, j int32) int {
		return cmp.Or(bytes.Compare(records[i].key, records[j].key), int(i-j))
	})
	unsorted := b.batch
	b.batch, b.indexed = b.db.DB.NewBatch(), false
	for i := 0; i < count && err == nil; i++ {
		if r := records[order[i]]; r.deletes {
			err = b.batch.Delete(r.key, nil)
		} else {
			err = b.batch.Set(r.key, r.value, nil)
		}
	}
	return errors.Join(err, unsorted.Close())
}
