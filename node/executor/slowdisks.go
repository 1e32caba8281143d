package executor

import (
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

const (
	// writeSyncs is the length of a write in syncs. It waits for the shard's previous entry and then
	// for its own. Each may find a sync in progress on the leader and on the follower, and needs one more.
	writeSyncs = 6
	// The ordinary timeouts cover syncs up to slowSync. Syncs beyond slowestSync get no further allowance.
	slowSync, slowestSync = 200 * time.Millisecond, 5 * time.Second
)

// allowanceFor returns how much longer operations take if all disks are as slow as this node's. Without
// that time, every write would be applied just after its client was told that the outcome is unknown.
func (e *Executor) allowanceFor(ops []*kvv1.Operation) time.Duration {
	if e.opts.SyncTime == nil {
		return 0
	}
	sync := e.opts.SyncTime()
	if sync <= slowSync || !slices.ContainsFunc(ops, isWrite) {
		return 0
	}
	return writeSyncs * min(sync, slowestSync)
}
