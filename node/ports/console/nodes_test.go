package console

import (
	"testing"

	"github.com/ringfort/ringfort/cluster/health"
)

func TestTheBadgeOfASlowNodeNamesTheCause(t *testing.T) {
	for cause, want := range map[string]badge{"": {good, "Serving"}, "cpu": {warning, "Slow CPU"}, "disk": {warning, "Slow disk"}} {
		n := health.Node{Reachable: true, Phase: "serving", Slow: cause}
		if got := nodeState(n, &clusterState{Report: new(health.Report)}); got != want {
			t.Errorf("the cause %q has the badge %v, want %v", cause, got, want)
		}
	}
}
