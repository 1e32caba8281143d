package sim

import (
	"testing"

	"github.com/ringfort/ringfort/tests/workload"
)

// portOpsPerScenario is how many reads, and how many writes, each port must complete on average.
const portOpsPerScenario = 20

// Registers and counters stay linearizable when gRPC, HTTP and Redis clients share them under faults.
func TestPorts(t *testing.T) {
	var activities []workload.PortActivity
	for _, port := range workload.Ports() {
		activities = append(activities, workload.PortActivity{Port: port})
	}
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		report := runPlan(t, newPortPlan(seed))
		for i := range activities {
			activities[i].Add(report.Ports[activities[i].Port])
		}
	})
	for _, activity := range activities {
		summarize(t, "%+v", activity)
		if err := activity.Enough(runs * portOpsPerScenario); err != nil {
			t.Error(err)
		}
	}
}
