package scans

import (
	"bytes"
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storage/statedb/gaps"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps the moment of a node view, so that further views can show it (RG6).

// kept is a Pebble snapshot with the description of its replicas.
type kept struct {
	service  *Service
	pin      applied.Pin
	snapshot *statedb.KeptSnapshot // guarded by pin
	gaps     *gaps.Shared
	rebuilds uint64 // of the key index, before it was taken
	replicas []*applied.Replica
	info     replica.NodeViewInfo
	rows     viewRows
}

// keep returns a new snapshot and an iterator of it, or else why the node cannot keep one now.
func (s *Service) keep(replicas []*applied.Replica, slots []shardmap.Arc) (*kept, *pebble.Iterator, replica.NoSnapshot) {
	if s.engine.Space().Level() != diskspace.OK {
		return nil, nil, replica.ErrLowDiskSpace
	}
	k := &kept{service: s, replicas: replicas}
	k.pin.Class = applied.Kept
	err := s.opts.Views.Open(&k.pin, 0, replicas, func(held *applied.Iterators) error {
		k.rebuilds = s.engine.Index().Rebuilds()
		k.snapshot = s.engine.State().KeepSnapshot(func(from, to []byte) bool { return readsSpan(slots, from, to) })
		held.Snapshot = k.snapshot
		k.gaps = held.Gaps.Share()
		return nil
	})
	if err != nil {
		return nil, nil, causeOf(err)
	}
	it, err := k.newIter()
	if err != nil {
		return nil, nil, causeOf(err)
	}
	return k, it, ""
}

// readsSpan reports whether a view of some slots reads any of the stored keys in a span.
func readsSpan(slots []shardmap.Arc, from, to []byte) bool {
	overlaps := func(start, end []byte) bool { return bytes.Compare(start, to) < 0 && bytes.Compare(from, end) < 0 }
	return overlaps(keyindex.Bounds()) || slices.ContainsFunc(slots, func(arc shardmap.Arc) bool { return overlaps(state.Span(arc)) })
}

// causeOf converts the error with which a snapshot has ended.
func causeOf(err error) replica.NoSnapshot {
	if cause, ok := errors.AsType[replica.NoSnapshot](err); ok {
		return cause
	}
	if errors.Is(err, statedb.ErrSnapshotDropped) {
		return replica.ErrPinnedMemory
	}
	return replica.ErrStopping
}

func (k *kept) newIter() (it *pebble.Iterator, err error) {
	err = k.pin.Hold(func() error {
		it, err = k.snapshot.NewIter()
		return err
	})
	if err != nil {
		k.Close()
		return nil, causeOf(err)
	}
	return it, nil
}

// View implements replica.Snapshot.
func (k *kept) View(spec *replica.NodeReadSpec) (replica.NodeView, error) {
	info, err := k.info.Within(spec.Slots)
	if err != nil {
		return nil, err
	}
	if k.service.engine.Index().Rebuilds() != k.rebuilds { // the snapshot still has the damaged index
		for i := range info.Parts {
			info.Parts[i].Indexed = false
		}
	}
	v := &NodeView{engine: k.service.engine, info: info, rows: k.rows}
	v.pin.Class, v.pin.Source = applied.Unlimited, &k.pin
	err = k.service.opts.Views.Open(&v.pin, 0, k.replicas, func(iterators *applied.Iterators) (err error) {
		v.iterators = iterators
		iterators.Gaps = k.gaps.NewView() // GP1: the node's own gaps are newer than the snapshot
		if iterators.Data, err = k.newIter(); err != nil {
			return err
		}
		return v.openCursorsLocked(spec.Range)
	})
	if err != nil {
		return nil, err
	}
	return v, nil
}

// Close implements replica.Snapshot.
func (k *kept) Close() { k.pin.Close() }
