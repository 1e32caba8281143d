package storage

import (
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/raftstore/admission"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/statedb"
)

// This file says when compactions, snapshots and other background work give way to clients.

// Beyond any of these they have to keep up first. All are far from where puts are refused.
const (
	ThrottledRate      = 1 << 20 // bytes applied in a second
	throttledSublevels = admission.SlowSublevels / 4
	throttledDebt      = 256 << 20
	throttledMemTables = 2
)

// A node is idle below these rates per second, which the cluster's own traffic does not reach.
const (
	idleAppliedBytes = 16 << 10
	idleReads        = 50
)

// activity is what a store has done for clients until some moment.
type activity struct {
	at      time.Time
	applied uint64 // bytes
	read    uint64 // keys
	pages   uint64 // of scans
}

// SetThrottle looks at each new sample of the databases' metrics, on the goroutine that has
// taken it. keysRead and pagesRead are running totals, and paced says that flow control is limiting writes.
func (e *Engine) SetThrottle(d Databases, keysRead, pagesRead uint64, paced bool) {
	now := activity{at: d.At, applied: e.appliedBytes.Load(), read: keysRead, pages: pagesRead}
	e.throttle.Set(givesWay(e.sampled, now, d.State, e.MemTableBytes()) && e.space.Level() == diskspace.OK && !paced)
	e.idle.Store(isIdle(e.sampled, now))
	e.budget.Report(bulk.Verify, writeLoad(e.sampled, now))
	e.budget.Report(bulk.Backup, writeLoad(e.sampled, now))
	e.sampled = now
}

// writeLoad stands in for the clients of the leaders that this node follows.
func writeLoad(before, now activity) float64 {
	const busyAppliedBytes = 16 * idleAppliedBytes
	rate := float64(now.applied-before.applied) / max(now.at.Sub(before.at), SampleAge).Seconds()
	return (rate - idleAppliedBytes) / (busyAppliedBytes - idleAppliedBytes)
}

func isIdle(before, now activity) bool {
	seconds := max(now.at.Sub(before.at), SampleAge).Seconds()
	return float64(now.applied-before.applied) <= idleAppliedBytes*seconds &&
		float64(now.read-before.read+now.pages-before.pages) <= idleReads*seconds
}

// givesWay reports whether there are clients to give way to, and time for it.
func givesWay(before, now activity, m *pebble.Metrics, memTableBytes uint64) bool {
	applied, debt := now.applied-before.applied, uint64(throttledDebt)
	if memTableBytes >= statedb.LargeMemTable {
		debt += 2 * statedb.LargeBaseLevel // any table in level 0 makes the base level count as debt
	}
	return (applied > 0 || now.read > before.read) &&
		float64(applied) <= ThrottledRate*now.at.Sub(before.at).Seconds() &&
		m.Levels[0].Sublevels <= throttledSublevels && m.Compact.EstimatedDebt <= debt && m.MemTable.Size <= throttledMemTables*memTableBytes
}
