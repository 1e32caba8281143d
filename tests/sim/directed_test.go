package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/tests/fault"
)

const (
	directedSeeds = 3         // workloads that each directed plan runs under
	directedSeed  = 1_000_000 // the first: their histories are saved beside the random ones
)

// direct runs one plan under several workloads and hands out each report.
func direct(t *testing.T, plan func() Plan, check func(*testing.T, Report)) {
	for seed := range testtier.Pick[uint64](t, 1, 1, directedSeeds) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				p := plan()
				p.Seed = directedSeed + seed
				check(t, runPlan(t, p))
			})
		})
	}
}

// A leader that was deposed and has not noticed is asked for what a later leader
// has acknowledged. Its own word is no majority, and others know a later term (R1,
// S4).
func TestADeposedLeaderServesNoReads(t *testing.T) {
	for _, kind := range []fault.Kind{fault.Depose, fault.Deafen} {
		t.Run(string(kind), func(t *testing.T) {
			direct(t, func() Plan {
				return Plan{
					Nodes: 3, Shards: 2, Clients: 2, Sluggish: 0, Length: 6 * time.Second,
					Steps: []fault.Step{{At: 500 * time.Millisecond, Kind: kind, Nodes: []int{0}, For: deposeLength}},
				}
			}, func(t *testing.T, r Report) {
				if r.AskedDeposed == 0 {
					t.Error("no deposed leader was asked while it took itself for the leader")
				}
			})
		})
	}
}

// Each node's state machines fall behind in turn. A leader among them must not
// answer from behind what was committed, which others have applied (R2).
func TestALaggingLeaderServesNothingOld(t *testing.T) {
	direct(t, func() Plan {
		p := Plan{Nodes: 3, Shards: 2, Clients: 2, Sluggish: -1, Length: 7 * time.Second}
		for i := range p.Nodes {
			p.Steps = append(p.Steps, fault.Step{At: time.Duration(1+2*i) * time.Second, Kind: fault.Lag, Nodes: []int{i},
				For: 1900 * time.Millisecond, Amount: 600})
		}
		return p
	}, func(t *testing.T, r Report) {
		if r.AskedLagging == 0 {
			t.Error("no leader was asked while it lagged behind another replica")
		}
	})
}

// Scripts stay linearizable on the node of a deposed leader, and then on that of a lagging follower.
func TestLR1_ScriptsOnStaleReplicas(t *testing.T) {
	direct(t, func() Plan {
		return Plan{
			Nodes: 3, Shards: 2, Clients: 1, Sluggish: 0, Length: deposeLength + 5*time.Second,
			Ports: true, Scripts: true, NoMirrors: true, Loads: []string{"registers"},
			Steps: []fault.Step{
				{At: 2 * time.Second, Kind: fault.Depose, Nodes: []int{0}, For: deposeLength},
				{At: deposeLength + 2*time.Second, Kind: fault.Lag, Nodes: []int{1}, For: 2 * time.Second, Amount: 600},
			},
		}
	}, func(t *testing.T, r Report) {
		if err := enoughScripts(r, 1); err != nil {
			t.Error(err)
		}
	})
}

// A node misses more than the others' logs keep and has no disk space for a snapshot
// either. It costs nobody a leader or an answer, and catches up when it has room.
func TestAFullNodeIsOfferedSnapshots(t *testing.T) {
	direct(t, func() Plan {
		return Plan{Nodes: 3, Shards: 2, Clients: 2, Sluggish: -1, Length: 12 * time.Second, Storage: storagePlan{TinyLogs: true},
			Steps: []fault.Step{
				{At: 500 * time.Millisecond, Kind: fault.Isolate, Nodes: []int{1}, For: 5 * time.Second},
				{At: 4 * time.Second, Kind: fault.DiskFull, Nodes: []int{1}, For: 6 * time.Second, Amount: 4 * kib},
			}}
	}, func(t *testing.T, r Report) {
		if r.OffersRefused == 0 {
			t.Error("no snapshot was refused")
		}
	})
}

// What is kept for a backup has no write without those that its writer had seen acknowledged: also while
// a leader is deposed and does not notice, a node hears of it when others' writes go on again, and clocks
// are an hour apart.
func TestABackupIsOneMoment(t *testing.T) {
	direct(t, func() Plan {
		p := Plan{Nodes: 3, Shards: 8, Clients: 2, Sluggish: 0, Length: 14 * time.Second, Backups: true,
			Steps: []fault.Step{
				{At: 100 * time.Millisecond, Kind: fault.ClockJump, Nodes: []int{1}, For: 13 * time.Second, Amount: 3600},
				{At: time.Second, Kind: fault.Depose, Nodes: []int{0}, For: 3800 * time.Millisecond},
				{At: 6 * time.Second, Kind: fault.Transfer, Nodes: []int{0}},
			}}
		for at := 7 * time.Second; at < 12*time.Second; at += 600 * time.Millisecond {
			p.Steps = append(p.Steps, fault.Step{At: at, Kind: fault.OneWay, Nodes: []int{0, 1}, For: 450 * time.Millisecond})
		}
		return p
	}, func(t *testing.T, r Report) {
		if r.Backups < 5 {
			t.Errorf("the cluster was kept %d times", r.Backups)
		}
	})
}
