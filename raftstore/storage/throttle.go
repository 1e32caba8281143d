package storage

import (
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/raftstore/admission"
	"github.com/ringfort/ringfort/raftstore/diskspace"
)

// This file says when compactions and snapshots give way to clients.

// Beyond any of these they have to keep up first. All are far from where puts are refused.
const (
	ThrottledRate      = 1 << 20 // bytes applied in a second
	throttledSublevels = admission.SlowSublevels / 4
	throttledDebt      = 256 << 20
	throttledMemTables = 2
)

// activity is what a store has done for clients until some moment.
type activity struct {
	at      time.Time
	applied uint64 // bytes
	read    uint64 // keys
}

// SetThrottle looks at each new sample of the databases' metrics, on the goroutine that has
// taken it. keysRead is a running total, and paced says that flow control is limiting writes.
func (e *Engine) SetThrottle(d Databases, keysRead uint64, paced bool) {
	now := activity{at: d.At, applied: e.appliedBytes.Load(), read: keysRead}
	e.throttle.Set(givesWay(e.sampled, now, d.State, e.opts.MemTableBytes) && e.space.Level() == diskspace.OK && !paced)
	e.sampled = now
}

// givesWay reports whether there are clients to give way to, and time for it.
func givesWay(before, now activity, m *pebble.Metrics, memTableBytes uint64) bool {
	applied := now.applied - before.applied
	return (applied > 0 || now.read > before.read) &&
		float64(applied) <= ThrottledRate*now.at.Sub(before.at).Seconds() &&
		m.Levels[0].Sublevels <= throttledSublevels && m.Compact.EstimatedDebt <= throttledDebt && m.MemTable.Size <= throttledMemTables*memTableBytes
}
