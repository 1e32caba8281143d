package health

import (
	"strings"
	"testing"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

func TestTheBacklogsOfANeededFollowerAreAddedUp(t *testing.T) {
	leader := &adminv1.NodeSummary{Flow: &adminv1.FlowStatus{
		Backlogs: []*adminv1.FollowerBacklog{{NodeId: "slow", MissingBytes: 10 << 20, UnappliedBytes: 60 << 20}},
	}}
	problems := Node{flow: flowsByNode([]*adminv1.NodeSummary{leader, leader})["slow"]}.flowProblems()
	const want = "2 shards whose quorum needs it: it has 20 MiB to receive and 120 MiB to apply"
	if len(problems) != 1 || problems[0].Code != SlowFollower || !strings.Contains(problems[0].What, want) {
		t.Errorf("the problems are %+v; want %q", problems, want)
	}
}

func TestASlowDiskThatKeepsServingIsNotSaidToStepDown(t *testing.T) {
	for _, serves := range []bool{false, true} {
		p := DiskOf(&adminv1.DiskUsage{Hangs: true, KeepsServing: serves}).problems("n1")[0]
		if strings.Contains(p.What, "stepped down") == serves || strings.Contains(p.Hint, "exits") == serves {
			t.Errorf("keeps serving=%t: %+v", serves, p)
		}
	}
}
