package statedb

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb/gaps"
)

// Reader reads the database, or a snapshot of it, as package state wants to.
type Reader struct{ from pebble.Reader }

var _ state.Reader = Reader{}

// Read returns a reader of the database or of a snapshot.
func Read(from pebble.Reader) Reader { return Reader{from} }

// Get implements state.Reader.
func (r Reader) Get(key []byte) ([]byte, bool, error) {
	v, closer, err := r.from.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	// The value must outlive the closer; readers keep few and small ones.
	v = append([]byte(nil), v...)
	return v, true, closer.Close()
}

// Scan implements state.Reader.
func (r Reader) Scan(from, to []byte, fn func(k, v []byte) error) error {
	return scanRange(r.from, &pebble.IterOptions{LowerBound: from, UpperBound: to}, fn)
}

func scanRange(r pebble.Reader, o *pebble.IterOptions, fn func(k, v []byte) error) (err error) {
	it, err := r.NewIter(o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		if err := fn(it.Key(), v); err != nil {
			return err
		}
	}
	return it.Error()
}

// DurableReader sees only what has been flushed: what a crash would leave.
type DurableReader struct{ db *DB }

var _ state.Reader = DurableReader{}

// Durable returns a reader of what has been flushed.
func (db *DB) Durable() DurableReader { return DurableReader{db} }

// Get implements state.Reader.
func (r DurableReader) Get(key []byte) ([]byte, bool, error) {
	var value []byte
	found := false
	end := append(append([]byte(nil), key...), 0)
	err := r.Scan(key, end, func(_, v []byte) error {
		value, found = append([]byte(nil), v...), true
		return nil
	})
	return value, found, err
}

// Scan implements state.Reader.
func (r DurableReader) Scan(from, to []byte, fn func(k, v []byte) error) error {
	return scanRange(r.db, &pebble.IterOptions{LowerBound: from, UpperBound: to, OnlyReadGuaranteedDurable: true}, fn)
}

// PointReader looks up single keys in one view of the database. A key is its own prefix,
// so the tables' filters are asked, as for a Get.
type PointReader struct {
	it   *pebble.Iterator
	gaps *gaps.View
}

var _ state.Reader = PointReader{}

// Point reads look at all levels, where a Get stops at the first that has the key: the
// filters of the last one save its blocks. In a cold database, those filters would not stay in the
// cache, and each is many times larger than a block.
var pointReads, coldPointReads = &pebble.IterOptions{UseL6Filters: true}, &pebble.IterOptions{}

// NewPointReader opens a view of this moment.
func (db *DB) NewPointReader() (PointReader, error) {
	options := pointReads
	if db.Cold() {
		options = coldPointReads
	}
	view := db.gaps.NewView()
	it, err := db.NewIter(options)
	return PointReader{it, &view}, err
}

func (r PointReader) find(key []byte) bool {
	if state.IsElement(key) {
		return r.gaps.Find(r.it, key)
	}
	return r.it.SeekPrefixGE(key)
}

// Get implements state.Reader. The value is the caller's to keep.
func (r PointReader) Get(key []byte) ([]byte, bool, error) {
	v, found, err := r.Peek(key)
	return append([]byte(nil), v...), found, err
}

// Peek is Get for a value that is valid only until the next call.
func (r PointReader) Peek(key []byte) ([]byte, bool, error) {
	if !r.find(key) {
		return nil, false, r.it.Error()
	}
	v, err := r.it.ValueAndErr()
	if err != nil {
		return nil, false, err
	}
	return v, true, nil
}

// Scan implements state.Reader.
func (r PointReader) Scan(from, to []byte, fn func(k, v []byte) error) error {
	return ReadIter(r.it).Scan(from, to, fn)
}

// Close ends the view.
func (r PointReader) Close() error {
	r.gaps.Publish()
	return r.it.Close()
}

// IterReader reads through an iterator, and so in its view.
type IterReader struct{ it *pebble.Iterator }

var _ state.Reader = IterReader{}

// ReadIter returns a reader through an iterator, which it moves.
func ReadIter(it *pebble.Iterator) IterReader { return IterReader{it} }

// Get implements state.Reader.
func (r IterReader) Get(key []byte) ([]byte, bool, error) {
	if !r.it.SeekGE(key) {
		return nil, false, r.it.Error()
	}
	if string(r.it.Key()) != string(key) {
		return nil, false, nil
	}
	value, err := r.it.ValueAndErr()
	return append([]byte(nil), value...), err == nil, err
}

// Scan implements state.Reader.
func (r IterReader) Scan(from, to []byte, fn func(k, v []byte) error) error {
	for ok := r.it.SeekGE(from); ok && string(r.it.Key()) < string(to); ok = r.it.Next() {
		v, err := r.it.ValueAndErr()
		if err != nil {
			return err
		}
		if err := fn(r.it.Key(), v); err != nil {
			return err
		}
	}
	return r.it.Error()
}
