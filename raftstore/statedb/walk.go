package statedb

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/raftstore/state"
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

// PointsPassed returns how many records, tombstones and old versions the iterators of batches and point
// readers have passed in collections.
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
