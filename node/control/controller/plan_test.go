package controller

import (
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

func TestAStepNamesTheTransferThatItWaitsFor(t *testing.T) {
	transfers := []struct {
		sender             shardmap.NodeID
		sent, rate, behind uint64
	}{
		{"a", 50, 1000, 0}, {"a", 1, 2, 1}, // the second waits
		{"b", 50, 20, 0}, {"b", 50, 30, 0}, // they share the rate
		{"c", 100, 1000, 0}, {"c", 1, 2, 0}, // the first has been sent
		{"d", 50, 1000, 0}, {"d", 50, 0, 0}, // the leader of the second is too old to report a rate
		{"e", 50, 1000, 0}, {"e", 0, 0, 9}, // the second still waits for its first piece
		{"f", 0, 0, 0}, {"f", 0, 0, 0}, // both have just begun
	}
	var running []underWay
	var steps []*adminv1.PlacementStep
	for i, tr := range transfers {
		running = append(running, underWay{Step: placement.Step{Sender: tr.sender}})
		steps = append(steps, &adminv1.PlacementStep{Shard: uint64(i + 1), SentBytes: tr.sent, TotalBytes: 100, BytesPerSecond: tr.rate})
	}
	markQueued(running, steps)
	for i, tr := range transfers {
		if got := steps[i].GetBehindShard(); got != tr.behind {
			t.Errorf("shard %d waits for shard %d, want %d", i+1, got, tr.behind)
		}
	}
}

func TestThePlanDoesNotWaitForANodeThatIsBeingReplaced(t *testing.T) {
	for _, tc := range []struct {
		draining    bool
		repairAfter time.Duration
		want        string
	}{
		{false, time.Minute, "n2 is unreachable and will be declared dead in 1m0s"},
		{true, time.Minute, ""},
		{true, 0, ""},
	} {
		o := observe(4, 1, 0)
		o.spec.Nodes[2].Draining = tc.draining
		o.status.Nodes[2].Reachable = false
		m, err := shardmap.NewMap(o.spec)
		if err != nil {
			t.Fatal(err)
		}
		c := &Controller{settings: Settings{RepairAfter: tc.repairAfter}, silent: make(map[shardmap.NodeID]time.Time)}
		_, why := c.surveyNodes(new(placement.View), m, o.status, time.Unix(1, 0))
		if got := strings.Join(why, "; "); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}
