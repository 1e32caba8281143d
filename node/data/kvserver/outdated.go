package kvserver

import (
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// This file keeps a step from locking its keys if a version that it compares has been replaced (TX13).
// Missing such a step is harmless: its comparison then fails under the locks.

// maxOutdatedChecks bounds the keys that are looked up for one step, which may happen in the apply loop.
const maxOutdatedChecks = 256

func refusesOutdated(op *state.Op) bool { return op.Txn != nil && op.Txn.RefuseOutdated }

// checkCached refuses a step by what is in memory, or returns the comparisons that need the disk.
func (l localShard) checkCached(op *state.Op) (uncached []int, err error) {
	if !refusesOutdated(op) {
		return nil, nil
	}
	for i := range min(len(op.Txn.Compares), maxOutdatedChecks) {
		c := &op.Txn.Compares[i]
		if c.Kind != state.CompareVersionEqual {
			continue
		}
		if version, known := l.group.CachedVersion(c.Key); !known {
			uncached = append(uncached, i)
		} else if version > c.Version {
			return nil, (&kverr.Outdated{Compare: i + 1, Version: version}).Refusal()
		}
	}
	return uncached, nil
}

// checkApplied calls then with the refusal of a step, or with nil. It does not block. It may read the
// disk, which pays only after a wait for a lock.
func (l localShard) checkApplied(op *state.Op, deadline time.Time, then func(error)) {
	uncached, err := l.checkCached(op)
	if len(uncached) == 0 {
		then(err)
		return
	}
	read := &replica.Read{ReadSpec: replica.ReadSpec{Level: replica.Any}, MaxBytes: 1, Deadline: deadline}
	for _, i := range uncached {
		read.Keys = append(read.Keys, op.Txn.Compares[i].Key)
	}
	read.Done = func(values []replica.Value, shardVersion uint64, _ error) { // after an error, the log decides
		for n := range values {
			if i := uncached[n]; isReplaced(op.Txn.Compares[i].Version, &values[n], shardVersion) {
				then((&kverr.Outdated{Compare: i + 1, Version: shardVersion}).Refusal())
				return
			}
		}
		then(nil)
	}
	l.group.Get(read)
}

// isReplaced reports whether a key has left a version behind. A replica that lags must not conclude that
// from a version that it has not reached.
func isReplaced(version uint64, now *replica.Value, shardVersion uint64) bool {
	switch {
	case now.WrongShard:
		return false
	case version == 0:
		return now.Found && now.Expires == 0 // otherwise the step might find it expired
	}
	return version <= shardVersion && now.Version != version
}
