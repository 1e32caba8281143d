package scans

import (
	"errors"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/statedb/gaps"
)

// This file keeps the moment of a node view, so that further views can show it (RG6).

// kept is a Pebble snapshot with the description of its replicas.
type kept struct {
	service  *Service
	pin      applied.Pin
	snapshot *pebble.Snapshot // guarded by pin
	gaps     *gaps.Shared
	excises  uint64 // that had ended before it was taken
	replicas []*applied.Replica
	info     replica.NodeViewInfo
	rows     viewRows
}

// keep returns a new snapshot and an iterator of it, or else why the node cannot keep one now.
func (s *Service) keep(replicas []*applied.Replica) (*kept, *pebble.Iterator, replica.NoSnapshot) {
	if s.engine.Space().Level() != diskspace.OK {
		return nil, nil, replica.ErrLowDiskSpace
	}
	k := &kept{service: s, replicas: replicas}
	k.pin.Class = applied.Kept
	err := s.opts.Views.Open(&k.pin, 0, replicas, func(held *applied.Iterators) error {
		k.excises = s.engine.State().ExciseMark()
		k.snapshot = s.engine.State().NewSnapshot()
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

// causeOf converts the error with which a snapshot has ended. A replica that stops gives its own reason.
func causeOf(err error) replica.NoSnapshot {
	if cause, ok := errors.AsType[replica.NoSnapshot](err); ok {
		return cause
	}
	return replica.ErrReplicasChanged
}

// newIter looks for an excise afterward, because that removes data from snapshots but not from iterators.
func (k *kept) newIter() (it *pebble.Iterator, err error) {
	err = k.pin.Hold(func() error {
		if it, err = k.snapshot.NewIter(nil); err == nil && k.service.engine.State().ExcisedSince(k.excises) {
			return errors.Join(replica.ErrReplicasChanged, it.Close())
		}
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
	v := &NodeView{engine: k.service.engine, info: info, rows: k.rows}
	v.pin.Class = applied.Unlimited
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
