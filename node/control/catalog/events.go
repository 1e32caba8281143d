package catalog

import (
	"context"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/control/registry"
)

// The kinds of events in the event log.
const (
	EventMoved     = "moved"     // a replica was moved, added or removed
	EventFailed    = "failed"    // a move failed and will be retried
	EventDraining  = "draining"  // a node started draining
	EventUndrained = "undrained" // a drain was cancelled
	EventLost      = "lost"      // a node was declared dead, and its replicas are being replaced
	EventRemoved   = "removed"   // a node was removed from the cluster
	EventSplit     = "split"     // a shard was split
	EventMerged    = "merged"    // a shard's right neighbor was merged into it
	EventRecovery  = "recovery"  // a shard was recovered from one replica, losing writes that only the others had

	EventUnreachable = "unreachable" // a node stopped answering
	EventReturned    = "returned"    // it answers again
	EventRestarted   = "restarted"   // a node answers after a restart

	EventRecreated = "recreated" // a shard that had lost all replicas was replaced
	EventFactor    = "factor"    // the replication factor was changed
	EventReshard   = "reshard"   // a reshard has started or ended
	EventSetting   = "setting"   // a cluster setting was changed or reset
	EventQuota     = "quota"     // a storage quota was set, changed or removed
	EventPurged    = "purged"    // the change history was purged

	EventBackupScheduled   = "backup-scheduled"   // the backup schedule was created or changed
	EventBackupUnscheduled = "backup-unscheduled" // it was removed
	EventBackupFailed      = "backup-failed"      // one of its tasks has started to fail
	EventBackupRecovered   = "backup-recovered"   // that task has succeeded again
	EventRole              = "role"               // the cluster has another shardmap.SiteRole

	EventCordoned   = "cordoned"   // a node was cordoned, or the duration of its cordon was changed
	EventUncordoned = "uncordoned" // a cordon was ended or has expired

	EventSlow    = "slow"     // a node was marked as slow
	EventNotSlow = "not-slow" // that mark was removed

	EventDiverged     = "diverged"     // a replica was quarantined because its log conflicts with its leader's
	EventInconsistent = "inconsistent" // a verification found that replicas differ
	EventConsistent   = "consistent"   // a later verification found them equal
	EventRebuilt      = "rebuilt"      // a replica was replaced with a copy from its leader
)

// AppendEvent numbers an event, stamps it with the time and writes it to the event log. The log keeps
// the newest events in the system shard, so they survive a change of its leader.
func (c Catalog) AppendEvent(ctx context.Context, e *adminv1.Event, clk clock.Clock) error {
	number, err := c.nextNumber(ctx, registry.EventNumberKey())
	if err != nil {
		return err
	}
	e.Number, e.UnixUs = number, uint64(clk.WallMicros())
	return c.Write(ctx, []registry.Entry{registry.EventEntry(e)})
}
