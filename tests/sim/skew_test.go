package sim

import (
	"flag"
	"fmt"
	"testing"

	"github.com/ringfort/ringfort/tests/workload"
)

var skewScenarios = flag.Int("sim.skew", 2, "scenarios to run through the HTTP and Redis ports with one wrong clock")

// One node's wrong clock shows in no answer of the HTTP and Redis ports (T1).
func TestClockSkew(t *testing.T) {
	activities := make(map[workload.Port]*workload.PortActivity)
	forms := map[workload.Port]string{
		workload.HTTP: workload.FormRetriedLate, workload.Redis: workload.FormExpiration, workload.RedisCluster: workload.FormExpiration,
	}
	for port := range forms {
		activities[port] = &workload.PortActivity{Port: port}
	}
	for i := range *skewScenarios {
		seed := *firstSeed + uint64(i)
		for range *repeat {
			t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					report := runPlan(t, newSkewPlan(seed), fmt.Sprintf("-run TestClockSkew -sim.skew 1 -sim.seed %d -sim.repeat 20", seed))
					for port, activity := range activities {
						activity.Add(report.Ports[port])
					}
				})
			})
		}
	}
	for port, activity := range activities {
		if t.Logf("%+v", *activity); activity.Forms[forms[port]] < *skewScenarios {
			t.Errorf("port %s acknowledged too few writes of the form %q", port, forms[port])
		}
	}
}
