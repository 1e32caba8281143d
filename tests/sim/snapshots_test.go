package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/tests/fault"
)

// A node that was cut off needs snapshots of many files. Its transfers are interrupted again and
// again, by broken connections, by the loss of its power and by new leaders (SN6, SN7).
func TestInterruptedSnapshotsAreResumed(t *testing.T) {
	kept := slices.Index(failpoint.All(), failpoint.SnapshotFileKept)
	direct(t, func() Plan {
		p := Plan{Nodes: 3, Shards: 2, Clients: 2, Sluggish: -1, Length: 16 * time.Second,
			Storage: storagePlan{TinyLogs: true, SlowSnapshots: true, SnapshotRate: 2 << 10, SnapshotFileBytes: 128},
			Steps:   []fault.Step{{At: 500 * time.Millisecond, Kind: fault.Isolate, Nodes: []int{1}, For: 5 * time.Second}}}
		for i, kind := range []fault.Kind{fault.Reset, fault.Failpoint, fault.Reset} {
			at := 5600*time.Millisecond + time.Duration(i)*3*time.Second
			p.Steps = append(p.Steps,
				fault.Step{At: at, Kind: kind, Nodes: []int{1}, For: 1400 * time.Millisecond, Amount: kept},
				fault.Step{At: at + 2*time.Second, Kind: fault.Transfer, Nodes: []int{2 * (i % 2)}})
		}
		return p
	}, func(t *testing.T, r Report) {
		if r.ResumedBytes == 0 {
			t.Errorf("no transfer was resumed; the faults were %v", r.Faults)
		}
	})
}

// A follower that needs snapshots gets them above the default rate, while the connections of a sender break,
// leaders change and a clock jumps (SN10, SN11).
func TestFastRepairsSurviveFaults(t *testing.T) {
	direct(t, func() Plan {
		return Plan{Nodes: 3, Shards: 2, Clients: 2, Sluggish: -1, Length: 14 * time.Second,
			Storage: storagePlan{TinyLogs: true, SlowSnapshots: true, FastRepairs: true, SnapshotRate: 768, SnapshotFileBytes: 512},
			Steps: []fault.Step{
				{At: 500 * time.Millisecond, Kind: fault.Isolate, Nodes: []int{1}, For: 5 * time.Second},
				{At: 7 * time.Second, Kind: fault.ClockJump, Nodes: []int{0}, For: 2 * time.Second, Amount: -5},
				{At: 8 * time.Second, Kind: fault.Reset, Nodes: []int{2}, For: 100 * time.Millisecond},
				{At: 9 * time.Second, Kind: fault.Transfer, Nodes: []int{0}},
			}}
	}, func(t *testing.T, r Report) {
		if r.FastPieces == 0 {
			t.Errorf("no repair exceeded the rate; the faults were %v", r.Faults)
		}
	})
}
