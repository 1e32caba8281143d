package statedb

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/statedb/gaps"
)

// This file implements state.Records. Pebble gets the bounds of each walk, because it would otherwise pass
// all tombstones beyond them in search of the next key.

// Walk implements state.Records.
func (r Reader) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	it, err := r.from.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	return errors.Join(walk(it, reverse, visit), it.Close())
}

// Walk implements state.Records.
func (r PointReader) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	defer r.it.SetBounds(nil, nil)
	if state.AreElements(from, to) {
		return r.gaps.Walk(r.it, from, to, reverse, visit)
	}
	r.it.SetBounds(from, to)
	return walk(r.it, reverse, visit)
}

// Walk implements state.Records. Unlike the other methods, it does not move the iterator.
func (r IterReader) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	it, err := r.it.Clone(pebble.CloneOptions{IterOptions: &pebble.IterOptions{LowerBound: from, UpperBound: to}})
	if err != nil {
		return err
	}
	return errors.Join(walk(it, reverse, visit), it.Close())
}

// BackgroundReader is a Reader of the database whose walks pass a long run of deleted keys only once.
type BackgroundReader struct {
	Reader
	gaps *gaps.Cache
}

// Background returns a reader for jobs that return to the same spans again and again.
func (db *DB) Background() BackgroundReader { return BackgroundReader{Read(db), db.gaps} }

// Walk implements state.Records.
func (r BackgroundReader) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	view := r.gaps.NewBackgroundView()
	it, err := r.from.NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return err
	}
	defer view.Publish()
	return errors.Join(view.Walk(it, from, to, reverse, visit), it.Close())
}

// NewGapView returns the gaps for an iterator or a snapshot that is about to be opened.
func (db *DB) NewGapView() gaps.View { return db.gaps.NewView() }

// PointsPassed returns how many records, tombstones and old versions the iterators of background readers
// have passed, and those of batches and point readers in collections.
func (db *DB) PointsPassed() uint64 { return db.gaps.Points() }

func walk(it *pebble.Iterator, reverse bool, visit func(key, value []byte) bool) error {
	start, step := (*pebble.Iterator).First, (*pebble.Iterator).Next
	if reverse {
		start, step = (*pebble.Iterator).Last, (*pebble.Iterator).Prev
	}
	for ok := start(it); ok; ok = step(it) {
		value, err := it.ValueAndErr()
		if err != nil || !visit(it.Key(), value) {
			return err
		}
	}
	return it.Error()
}
