package health

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// level returns a healthy cluster whose replicas are all at index 100,000. The leader's log begins
// at 50,000.
func level() *response {
	r := healthy()
	for _, told := range r.Shards[0].Replicas {
		told.LeaderNode, told.CaughtUp = "id1", proto.Bool(true)
		told.FirstIndex, told.LastIndex, told.Commit, told.Applied = 50_000, 100_000, 100_000, 100_000
	}
	r.Shards[0].Replicas[0].State, r.Shards[0].Replicas[0].Ready = "leader", true
	return r
}

func TestLaggingVoters(t *testing.T) {
	yes, no := proto.Bool(true), proto.Bool(false)
	third := func(r *response) *adminv1.ReplicaStatus { return r.Shards[0].Replicas[2] }
	at := func(last, applied uint64, caughtUp *bool) func(*response) {
		return func(r *response) { third(r).LastIndex, third(r).Applied, third(r).CaughtUp = last, applied, caughtUp }
	}
	absent := func(r *response) { r.Shards[0].Replicas = r.Shards[0].Replicas[:2] }
	// split adds shard 3, which n3 does not have yet.
	split := func(r *response) {
		r.Shards[0].Record.ArcEpoch = 2
		child := proto.CloneOf(r.Shards[0])
		child.Record.Shard, child.Record.Arc, child.Replicas = 3, &kvv1.Arc{From: 1}, child.Replicas[:2]
		r.Shards = append(r.Shards, child)
	}
	for name, tc := range map[string]struct {
		change  func(*response)
		want    string // in the problem of n3's replica of the last shard
		missing int
	}{
		"level":                      {func(*response) {}, "", 0},
		"under heavy load":           {at(90_000, 80_000, yes), "", 0},
		"behind":                     {at(99_990, 99_990, no), "entry 99990 of 100000", 0},
		"replaying its log":          {at(100_000, 99_000, no), "entry 99000 of 100000", 0},
		"before its first heartbeat": {at(100_000, 99_998, no), "", 0},
		"waiting for a snapshot":     {at(13, 13, no), "needs a snapshot", 0},
		"misled by an old heartbeat": {at(13, 13, yes), "needs a snapshot", 0},
		"receiving a snapshot":       {func(r *response) { third(r).ReceivingSnapshot = true }, "receiving a snapshot", 0},
		"just started":               {func(r *response) { third(r).LeaderNode, third(r).CaughtUp = "", no }, "has not heard", 0},
		"during a transfer":          {func(r *response) { third(r).LeaderNode = "" }, "", 0},
		"after a snapshot": {func(r *response) {
			at(99_000, 99_000, nil)(r)
			r.Shards[0].Replicas[1].FirstIndex = 99_500
		}, "not all other replicas have kept", 0},
		"not created":                 {absent, "has not started", 1},
		"removed, but still in a map": {func(r *response) { absent(r); r.Shards[0].Replicas[0].MemberEpoch++ }, "", 0},
		"about to be split off":       {split, "", 0},
		"split off in its absence":    {func(r *response) { split(r); third(r).ArcEpoch = 2 }, "has not started", 1},
		"learner": {func(r *response) {
			r.Shards[0].Record.Replicas = append(r.Shards[0].Record.Replicas, &kvv1.Replica{Id: 4, NodeId: "id4", Role: kvv1.Role_ROLE_LEARNER})
		}, "", 0},
	} {
		r := level()
		tc.change(r)
		report := Diagnose(r, time.Time{})
		shard, lagging := report.Shards[len(report.Shards)-1], tc.want != ""
		if got := shard.Replicas[2]; got.Lagging != lagging || !strings.Contains(got.Problem, tc.want) || shard.Missing() != tc.missing {
			t.Errorf("%s: lagging is %t with %q and %d missing, want %q and %d", name, got.Lagging, got.Problem, shard.Missing(), tc.want, tc.missing)
		}
		if report.Healthy == lagging || lagging && (len(report.Problems) != 1 || report.Problems[0].Code != ReplicaLagging) {
			t.Errorf("%s: the problems are %v", name, report.Problems)
		}
		if strings.HasPrefix(report.Lagging(), "n3 has not caught up on shard ") != lagging || report.Lagging("n3") != "" {
			t.Errorf("%s: lagging are %q, and %q without n3", name, report.Lagging(), report.Lagging("n3"))
		}
	}
}

func TestWhatARollingRestartAsks(t *testing.T) {
	r := level()
	r.Shards[0].Replicas[2].ReceivingSnapshot = true
	report := Diagnose(r, time.Time{})
	if !report.Tolerates("n1", "n4") || report.Tolerates("n1", "n2") {
		t.Error("a shard on n1, n2 and n3 must tolerate the loss of exactly one of them")
	}
	for _, n := range report.Nodes {
		if p, found := report.ProblemAt(n.NodeRef); found != (n.Name != "n4") {
			t.Errorf("%s: the problem is %v", n.Name, p)
		}
	}

	r = level()
	r.Nodes[2].Reachable, r.Nodes[3].Node.Address = false, r.Nodes[2].Node.Address
	report = Diagnose(r, time.Time{})
	if p, _ := report.ProblemAt(report.Nodes[3].NodeRef); p.Code != NodeReplaced {
		t.Errorf("a node that has taken the address of a lost one has the problem %v", p)
	}
}
