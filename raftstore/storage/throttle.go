package storage

import (
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
)

// This file tells the budget of background work what the databases do.

// Beyond any of these, compactions have to keep up instead of yielding. All are far from where puts are
// refused.
const (
	ThrottledRate      = 1 << 20 // bytes applied in a second
	throttledSublevels = admission.SlowSublevels / 4
	throttledDebt      = 256 << 20
	throttledMemTables = 2
)

// appliedSample is how many bytes a store had applied at some moment.
type appliedSample struct {
	at    time.Time
	bytes uint64
}

// UpdateBudget looks at each new sample of the databases' metrics, on the goroutine that has taken it.
// paced says that flow control is limiting writes.
func (e *Engine) UpdateBudget(d Databases, paced bool) {
	now := appliedSample{d.At, e.appliedBytes.Load()}
	applied, elapsed := now.bytes-e.sampled.bytes, now.at.Sub(e.sampled.at)
	e.sampled = now
	e.Budget().SetStorage(bulk.Storage{
		Applied: float64(applied) / max(elapsed, SampleAge).Seconds(),
		Behind:  paced || e.space.Level() != diskspace.OK || !keepsUp(applied, elapsed, d.State, e.MemTableBytes()),
	})
}

// keepsUp reports whether compactions have time to yield.
func keepsUp(applied uint64, elapsed time.Duration, m *pebble.Metrics, memTableBytes uint64) bool {
	debt := uint64(throttledDebt)
	if memTableBytes >= statedb.LargeMemTable {
		debt += 2 * statedb.LargeBaseLevel // any table in level 0 makes the base level count as debt
	}
	return float64(applied) <= ThrottledRate*elapsed.Seconds() &&
		m.Levels[0].Sublevels <= throttledSublevels && m.Compact.EstimatedDebt <= debt && m.MemTable.Size <= throttledMemTables*memTableBytes
}
