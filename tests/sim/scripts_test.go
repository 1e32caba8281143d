package sim

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/tests/fault"
	"github.com/ringfort/ringfort/tests/workload"
)

// newScriptPlan deposes a leader and lets a follower lag, one after the other. Even seeds have their random faults
// instead.
func newScriptPlan(seed uint64) Plan {
	p := newPlan(seed)
	if seed%2 == 1 {
		p = Plan{Seed: seed, Nodes: 3 + int(seed&2), Shards: 2, Clients: 1, Sluggish: 0, Length: deposeLength + 5*time.Second}
		p.Steps = []fault.Step{
			{At: 2 * time.Second, Kind: fault.Depose, Nodes: []int{0}, For: deposeLength},
			{At: deposeLength + 2*time.Second, Kind: fault.Lag, Nodes: []int{1}, For: 2 * time.Second, Amount: 600},
		}
	}
	p.Ports, p.Scripts, p.NoMirrors, p.Loads = true, true, true, []string{"registers"}
	return p
}

// Scripts stay linearizable on nodes whose replicas are stale, cut off or missing.
func TestLR1_ScriptsOnStaleReplicas(t *testing.T) {
	activity := workload.PortActivity{Port: workload.Redis}
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		activity.Add(runPlan(t, newScriptPlan(seed)).Ports[workload.Redis])
	})
	summarize(t, "%+v", activity)
	if least := runs * portOpsPerScenario; activity.Reads < least || activity.Writes < least {
		t.Errorf("want at least %d reads and as many writes", least)
	}
}
