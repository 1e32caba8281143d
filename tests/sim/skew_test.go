package sim

import (
	"testing"

	"github.com/ringfort/ringfort/tests/workload"
)

// One node's wrong clock shows in no answer of the HTTP and Redis ports (T1).
func TestClockSkew(t *testing.T) {
	activities := make(map[workload.Port]*workload.PortActivity)
	forms := map[workload.Port]string{
		workload.HTTP: workload.FormRetriedLate, workload.Redis: workload.FormExpiration, workload.RedisCluster: workload.FormExpiration,
	}
	for port := range forms {
		activities[port] = &workload.PortActivity{Port: port}
	}
	runs := eachSeed(t, func(t *testing.T, seed uint64) {
		report := runPlan(t, newSkewPlan(seed))
		for port, activity := range activities {
			activity.Add(report.Ports[port])
		}
	})
	for port, activity := range activities {
		if t.Logf("%+v", *activity); activity.Forms[forms[port]] < runs {
			t.Errorf("port %s acknowledged too few writes of the form %q", port, forms[port])
		}
	}
}
