package executor

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

const (
	// writeSyncs is the length of a write in syncs. It waits for the shard's previous entry and then
	// for its own. Each may find a sync in progress on the leader and on the follower, and needs one more.
	writeSyncs = 6
	// The ordinary timeouts cover syncs up to slowSync. Syncs beyond slowestSync get no further allowance.
	slowSync, slowestSync = 200 * time.Millisecond, 5 * time.Second
)

// allowanceFor returns how much longer than usual operations may take.
func (e *Executor) allowanceFor(ops []*kvv1.Operation) time.Duration {
	var forSize time.Duration
	for _, op := range ops {
		parts, _ := kvop.MeasureTxn(op.Txn)
		forSize = max(forSize, txnsize.ExtraTime(parts, kvop.CommandBytes(op)))
	}
	return forSize + e.diskAllowance(ops)
}

// diskAllowance returns how much longer operations take if all disks are as slow as this node's. Without
// that time, every write would be applied just after its client was told that the outcome is unknown.
func (e *Executor) diskAllowance(ops []*kvv1.Operation) time.Duration {
	if e.opts.SyncTime == nil {
		return 0
	}
	sync := e.opts.SyncTime()
	if sync <= slowSync || !slices.ContainsFunc(ops, isWrite) {
		return 0
	}
	return writeSyncs * min(sync, slowestSync)
}
