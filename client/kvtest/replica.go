package kvtest

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// A shard is a kvserver.Group: the replica of a node that always leads.

// Propose has the loop apply a write.
func (sh *shard) Propose(w *replica.Write) {
	sh.submit(job{ops: w.Ops, deadline: w.Deadline, done: w.Done})
}

// Get has the loop answer a read.
func (sh *shard) Get(r *replica.Read) {
	writers := func() []*locks.Lock { return sh.locks.Writers(r.Keys...) }
	sh.afterWriters(r.Level, r.Deadline, writers, func(err error) { sh.answer(r, err) })
}

// afterWriters has the loop call look. As on a node, a linearizable read first waits for the
// transactions that may write its keys, but not for those that come later.
func (sh *shard) afterWriters(level replica.ReadLevel, deadline time.Time, writers func() []*locks.Lock, look func(error)) {
	sh.submit(job{look: func(err error) {
		if err == nil && level == replica.Linearizable && sh.locks.Busy() && sh.waitsFor(writers(), deadline, look) {
			return
		}
		look(err)
	}})
}

// waitsFor reports whether there are any locks, and then has the loop call look once they have ended.
func (sh *shard) waitsFor(held []*locks.Lock, deadline time.Time, look func(error)) bool {
	if len(held) == 0 {
		return false
	}
	sh.locks.Await(held, deadline, func(waitErr error) {
		sh.submit(job{look: func(err error) { look(cmp.Or(err, waitErr)) }})
	})
	return true
}

func (sh *shard) answer(r *replica.Read, err error) {
	if err != nil {
		r.Done(nil, 0, err)
		return
	}
	// A linearizable read does not show a key that is due, and a locked key cannot expire.
	if r.Level == replica.Linearizable && sh.locks.Busy() &&
		sh.waitsFor(sh.locks.Holders(sh.sweepsOf(r.Keys)), r.Deadline, func(err error) { sh.answer(r, err) }) {
		return
	}
	values, err := sh.read(r)
	r.LockedMeanwhile = r.WantLocks && sh.locks.Busy() && len(sh.locks.Writers(r.Keys...)) > 0
	r.Done(values, sh.machine.LastVersion(), err)
}

// sweepsOf returns the operations that would expire those of the keys that are due.
func (sh *shard) sweepsOf(keys [][]byte) (sweeps []state.Op) {
	for _, key := range keys {
		if v, found, _ := sh.lookUp(key, false); found && v.Due(sh.now()) { // the read reports the error
			sweeps = append(sweeps, state.Op{Kind: state.OpSweep, Key: key, Deadline: v.Expires})
		}
	}
	return sweeps
}

// Admits implements kvserver.Group: memory has no disk that could be full.
func (sh *shard) Admits(*state.Op) error { return nil }

// Recall implements kvserver.Group. Nothing is refused for lack of space, so it is never called.
func (sh *shard) Recall(context.Context, []state.Op, map[state.RequestKey]bool) ([]state.Result, uint64, error) {
	return nil, 0, errors.ErrUnsupported
}

// Leases implements kvserver.Group.
func (sh *shard) Leases() *lease.Table { return sh.leases }

// Locks implements kvserver.Group.
func (sh *shard) Locks() *locks.Table { return sh.locks }

// CachedVersion implements kvserver.Group: only the apply loop may read the store.
func (sh *shard) CachedVersion([]byte) (uint64, bool) { return 0, false }

// AbsentSince implements kvserver.Group.
func (sh *shard) AbsentSince(key []byte, version uint64) uint64 {
	return sh.changes.AbsentSince(key, version)
}

// AppliedVersion implements kvserver.Group.
func (sh *shard) AppliedVersion() replica.ArcVersion {
	_, _, last := sh.changes.Size()
	return replica.ArcVersion{Arc: sh.record.Arc, Version: last}
}

// Record implements kvserver.Group.
func (sh *shard) Record() shardmap.Record { return sh.record }

// Leader implements kvserver.Group.
func (sh *shard) Leader() (shardmap.LeaderHint, bool) {
	return shardmap.LeaderHint{Shard: sh.record.Shard, Term: term, Node: nodeID}, true
}

func (sh *shard) read(r *replica.Read) ([]replica.Value, error) {
	values := make([]replica.Value, len(r.Keys))
	size := 0
	for i, key := range r.Keys {
		if !sh.record.Arc.Contains(shardmap.SlotOf(key)) {
			values[i].WrongShard = true
			continue
		}
		v, found, err := sh.lookUp(key, r.Level == replica.Linearizable)
		if err != nil {
			return nil, err
		}
		values[i] = replica.Value{Found: found, Version: v.Version, Expires: v.Expires, Ephemeral: v.Ephemeral, Collection: v.Collection, Data: v.Data}
		if r.MaxBytes > 0 && size > 0 && size+len(v.Data) > r.MaxBytes && !v.Collection {
			values[i].Data, values[i].Omitted = nil, true
			continue
		}
		size += len(v.Data)
	}
	r.Served, r.Age = sh.serves(r.ReadSpec)
	return values, nil
}

// lookUp is what a get finds. With expire, a key that is due is expired first, as by a leader.
func (sh *shard) lookUp(key []byte, expire bool) (v state.Value, found bool, err error) {
	raw, found, err := sh.store.Get(state.DataKey(nil, shardmap.SlotOf(key), key))
	if err != nil || !found {
		return v, false, err
	}
	if v, err = state.DecodeValue(raw); err != nil || !expire || !v.Due(sh.now()) {
		return v, err == nil, err
	}
	_, err = sh.apply([]state.Op{{Kind: state.OpSweep, Key: bytes.Clone(key), Deadline: v.Expires}})
	return state.Value{}, false, err
}

// serves is how the shard serves a read: as the leader, which knows that nobody has
// acknowledged more, or from what it has applied, where the level allows that. As on a
// node, a bounded read is served so while the leader was confirmed less than its age ago,
// and is as old as that.
func (sh *shard) serves(spec replica.ReadSpec) (by replica.ServedBy, age time.Duration) {
	now := sh.server.clock.Boot()
	age = replica.AgeUnknown
	if sh.confirmed {
		age = now - sh.confirmedAt
	}
	switch spec.Level {
	case replica.Session, replica.Any:
		return replica.ByReplica, age
	case replica.BoundedStale:
		if sh.confirmed && age <= spec.MaxAge {
			return replica.ByReplica, age
		}
	}
	sh.confirmed, sh.confirmedAt = true, now
	return replica.ByLeader, 0
}

// view is one moment of a shard.
type view struct {
	info replica.ViewInfo
	at   cursor
}

// View implements kvserver.Group.
func (sh *shard) View(_ context.Context, spec replica.ReadSpec) (kvserver.View, error) {
	v, done := new(view), make(chan error, 1)
	writers := func() []*locks.Lock { return sh.locks.WritersIn(spec.Range.From, spec.Range.To) }
	sh.afterWriters(spec.Level, time.Now().Add(locks.MaxWait), writers, func(err error) {
		if err == nil {
			v.at.store = sh.store.clone()
			v.info = replica.ViewInfo{Record: sh.record, Version: sh.machine.LastVersion(), ShardTime: sh.now(), Locked: sh.locks.LockedKeys()}
			v.info.Served, _ = sh.serves(spec)
		}
		done <- err
	})
	return v, <-done
}

func (v *view) Info() replica.ViewInfo               { return v.info }
func (v *view) Use(fn func(scan.Cursor) error) error { return fn(&v.at) }
func (v *view) Close()                               {}

// watch is a position in the changes of a shard.
type watch struct {
	*changes.Reader
	shard *shard
}

// Watch implements kvserver.Group.
func (sh *shard) Watch(_ context.Context, after uint64, now bool) (kvserver.Watch, error) {
	if _, _, last := sh.changes.Size(); !now && after > last {
		return nil, kverr.New(kverr.Invalid, "shard %d is at version %d and has not reached version %d: the token is corrupt "+
			"or belongs to another cluster", sh.record.Shard, last, after)
	}
	reader, err := sh.changes.Reader(after, now)
	return watch{reader, sh}, err
}

// Tail implements kvserver.Group.
func (sh *shard) Tail() (kvserver.Watch, error) { return sh.Watch(context.Background(), 0, true) }

// Seams implements kvserver.Group. These shards never merge.
func (*shard) Seams() []state.Seam { return nil }

// Fork implements kvserver.Watch.
func (w watch) Fork(after uint64) (kvserver.Watch, error) {
	reader, err := w.Reader.Fork(after)
	return watch{reader, w.shard}, err
}

func (w watch) Take(most int) ([][]state.Change, error) { return w.Reader.Take(int64(most)) }
func (w watch) Record() shardmap.Record                 { return w.shard.record }

// Retain implements kvserver.Watch. It retains nothing, so that tests can provoke ErrCompacted.
func (w watch) Retain() (release func()) { return func() {} }

// Confirm implements kvserver.Watch: the only replica is never cut off.
func (w watch) Confirm(time.Duration, time.Duration) <-chan error {
	confirmed := make(chan error, 1)
	confirmed <- nil
	return confirmed
}
