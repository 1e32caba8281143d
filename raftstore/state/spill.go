package state

import (
	"bytes"
	"math"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps the replies of collections that are too large for the request table, because a popped
// element exists nowhere else (RS6). Such a result is stored like the only element of a deleted collection,
// which is reclaimed when the request has expired. It takes no memory, and stays with its slot in a split.

// spillID differs from the ID of every collection, since no transaction has that many keys.
func spillID(version uint64) collection.ID { return collection.NewID(version, math.MaxUint16) }

const _ = uint(math.MaxUint16 - 1 - MaxTxnOps)

// spill stores the result of a numbered operation if the request table drops part of it.
func (m *Machine) spill(w Writer, slot shardmap.Slot, op *Op, res *Result) error {
	if res.keptSize() < res.Detail.limit() {
		return nil
	}
	whole := res.AppendTo(nil)
	if len(whole) <= res.Detail.limit() {
		return nil
	}
	g := Garbage{Key: op.Key, ID: spillID(res.Version), Due: min(op.Request.NotAfter+1, MaxVersion)}
	if err := w.Set(collectionKey(slot, kindElement, g.ID), whole); err != nil {
		return err
	}
	return m.markGarbage(w, slot, g, nil)
}

// unspill completes a repeated result from which the request table has dropped a part.
func (m *Machine) unspill(b Batch, slot shardmap.Slot, known Result) (Result, error) {
	if m.busy() {
		return Result{Verdict: Busy}, nil
	}
	whole, found, err := b.Get(collectionKey(slot, kindElement, spillID(known.Version)))
	if err != nil || !found {
		return known, err
	}
	m.spent.Returned += len(whole)
	res, err := DecodeResult(bytes.Clone(whole))
	res.Repeated = true
	return res, err
}
