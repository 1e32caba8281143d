package sim

import (
	"testing"

	"github.com/ringfort/ringfort/tests/workload"
)

// One node's wrong clock shows in no answer of the HTTP and Redis ports (T1).
func TestClockSkew(t *testing.T) {
	total := newTotal()
	runs := eachSeed(t, func(t *testing.T, seed uint64) { total.add(runPlan(t, newSkewPlan(seed))) })
	forms := map[workload.Port]string{
		workload.HTTP: workload.FormRetriedLate, workload.Redis: workload.FormExpiration, workload.RedisCluster: workload.FormExpiration,
	}
	for port, form := range forms {
		activity := total.activity(port, append(workload.PortNames(), workload.Clocks)...)
		if activity.Forms[form] < runs {
			t.Errorf("port %s acknowledged too few writes of the form %q: %+v", port, form, activity)
		}
	}
}
