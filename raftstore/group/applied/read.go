package applied

import (
	"errors"
	"fmt"
	"sort"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// ScanLocal walks the data of the local replica's applied state in key order,
// from one view. It is for the system shard, whose replicas all may read it.
func (a *Replica) ScanLocal(fn func(key, value []byte, version uint64) error) error {
	if !a.engine.Acquire() {
		return storage.ErrStopped
	}
	defer a.engine.Release()
	from, to := state.SlotDataSpan(a.Record().Arc.From)
	return statedb.Read(a.engine.State()).Scan(from, to, func(k, v []byte) error {
		_, key, ok := state.ParseDataKey(k)
		if !ok {
			return kverr.New(kverr.Internal, "shard %d: malformed key in its data span", a.shard)
		}
		val, err := state.DecodeValue(v)
		if err != nil {
			return err
		}
		return fn(key, val.Data, val.Version)
	})
}

// Readable reads the replica's whole span. A block that was just found damaged is
// in no cache, so this meets it again.
func (a *Replica) Readable() error {
	from, to := state.Span(a.Record().Arc)
	it, err := a.engine.State().NewIter(&pebble.IterOptions{LowerBound: from, UpperBound: to})
	if err != nil {
		return fmt.Errorf("shard %d: inspect: %w", a.shard, err)
	}
	for ok := it.First(); ok; ok = it.Next() {
		if a.IsClosing() || a.engine.IsStopping() {
			break
		}
		if _, err := it.ValueAndErr(); err != nil {
			return errors.Join(fmt.Errorf("shard %d: inspect: %w", a.shard, err), it.Close())
		}
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return fmt.Errorf("shard %d: inspect: %w", a.shard, err)
	}
	return nil
}

// smallShard is what is cut in the middle of its slots: there is no telling from the tables
// where so little lies.
const smallShard = 4 << 20

// Size is what the shard's data takes in tables here, less what is in memory yet, and where
// to cut it: the slot from which on about half of it is, and what is before that.
func (a *Replica) Size() (bytes uint64, middle shardmap.Slot, before uint64, err error) {
	arc := a.Record().Arc
	upTo := func(slot shardmap.Slot) (n uint64) {
		from, to := state.Span(shardmap.Arc{From: arc.From, To: slot})
		if err == nil {
			n, err = a.engine.State().EstimateDiskUsage(from, to)
		}
		return n
	}
	bytes, middle = upTo(arc.To), arc.From+shardmap.Slot(arc.Len()/2)
	if bytes > smallShard && arc.Len() > 2 {
		middle = arc.From + 1 + shardmap.Slot(sort.Search(arc.Len()-2, func(i int) bool {
			return 2*upTo(arc.From+1+shardmap.Slot(i)) >= bytes
		}))
	}
	before = upTo(middle)
	if err != nil {
		err = fmt.Errorf("shard %d: size: %w", a.shard, err)
	}
	return bytes, middle, before, err
}

// MayMergeWith reports whether the request tables of this shard and its right neighbour fit into one.
func (a *Replica) MayMergeWith(own state.RequestStats, right shardmap.Slot) (bool, error) {
	if !a.engine.Acquire() {
		return false, storage.ErrStopped
	}
	defer a.engine.Release()
	return state.MayTakeIn(own, statedb.Read(a.engine.State()), right)
}
