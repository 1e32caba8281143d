package slownode

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

const ms, pass = time.Millisecond, 5 * time.Second

type reports = map[shardmap.NodeID]Report

func late(d time.Duration) Report  { return Report{Pace: Pace{Lateness: d}} }
func syncs(d time.Duration) Report { return Report{Pace: Pace{Sync: d}} }

var (
	healthy = reports{"a": {}, "b": {}, "c": {}}
	slowA   = reports{"a": syncs(100 * ms), "b": {}, "c": {}}
	slowB   = reports{"a": {}, "b": syncs(100 * ms), "c": {}}
)

// cluster has one shard with the voters a, b and c and a learner, and one with a single voter.
type cluster struct {
	policy  Policy
	mark    Mark
	elapsed time.Duration
}

func (c *cluster) step(d time.Duration, r reports) {
	voter := func(id shardmap.NodeID) shardmap.Replica { return shardmap.Replica{Node: id, Role: shardmap.Voter} }
	shards := []shardmap.Record{
		{Replicas: []shardmap.Replica{voter("a"), voter("b"), voter("c"), {Node: "learner", Role: shardmap.Learner}}},
		{Replicas: []shardmap.Replica{voter("single")}},
	}
	c.elapsed += d
	c.mark = MarkFromProto(c.policy.Next(c.mark, r, shards, time.Unix(0, 0).Add(c.elapsed)).Proto(1))
}

// keep fails if the marked node changes within d.
func (c *cluster) keep(t *testing.T, r reports, d time.Duration) {
	t.Helper()
	was := c.mark.Slow()
	for i := range d / pass {
		if c.step(pass, r); c.mark.Slow() != was {
			t.Fatalf("after %v, the mark went from %q to %q", (i+1)*pass, was, c.mark.Slow())
		}
	}
}

// change fails unless the marked node becomes want after exactly d.
func (c *cluster) change(t *testing.T, r reports, d time.Duration, want shardmap.NodeID) {
	t.Helper()
	c.keep(t, r, d-pass)
	if c.step(pass, r); c.mark.Slow() != want {
		t.Fatalf("after %v, the mark is %+v; want it on %q", d, c.mark, want)
	}
}

func withMarkOnA(t *testing.T) *cluster {
	c := new(cluster)
	c.change(t, slowA, 2*pass, "a")
	return c
}

func TestSL1_OnlyAnOutlierIsMarked(t *testing.T) {
	for name, tc := range map[string]struct {
		reports
		want Cause
	}{
		"slow disk":            {slowA, Disk},
		"paused":               {reports{"a": {Pace: Pace{80 * ms, 80 * ms}, Load: 0.2}, "b": {}, "c": {}}, CPU},
		"one peer is down":     {reports{"a": late(80 * ms), "b": {}}, CPU},
		"beside a learner":     {reports{"a": late(80 * ms), "b": {}, "learner": late(80 * ms)}, CPU},
		"small delays":         {reports{"a": {Pace: Pace{19 * ms, 19 * ms}}, "b": {}, "c": {}}, ""},
		"uniformly slow disks": {reports{"a": syncs(200 * ms), "b": syncs(50 * ms), "c": syncs(50 * ms)}, ""},
		"crowded machine":      {reports{"a": late(40 * ms), "b": late(10 * ms), "c": late(ms)}, ""},
		"saturated leader":     {reports{"a": {Pace: Pace{80 * ms, 80 * ms}, Load: 0.9}, "b": {}, "c": {}}, ""},
		"no peer answers":      {reports{"a": late(80 * ms)}, ""},
		"single voter":         {reports{"a": {}, "b": {}, "single": late(80 * ms)}, ""},
		"slow learner":         {reports{"a": {}, "b": {}, "learner": late(80 * ms)}, ""},
	} {
		var c cluster
		c.step(pass, tc.reports)
		c.step(pass, tc.reports)
		if c.mark.Cause != tc.want || tc.want != "" && c.mark.Node != "a" {
			t.Errorf("%s: the mark is %+v, want the cause %q", name, c.mark, tc.want)
		}
	}
}

func TestSL1_BriefSlownessIsIgnored(t *testing.T) {
	var c cluster
	for _, r := range []reports{slowA, healthy, slowA, slowB, slowA} {
		for range 15 { // passes follow each other quickly during a move
			if c.step(200*ms, r); c.mark != (Mark{}) {
				t.Fatalf("the mark is %+v", c.mark)
			}
		}
	}
}

func TestSL1_ASilentNodeLosesItsMark(t *testing.T) {
	c, silent := withMarkOnA(t), reports{"b": {}, "c": {}}
	c.keep(t, silent, 2*pass)
	c.keep(t, slowA, pass)
	c.change(t, silent, 3*pass, "")
}

func TestSL2_TheMarkDoesNotFollowTheLoad(t *testing.T) {
	c := withMarkOnA(t)
	c.change(t, slowB, probation, "")
	c.keep(t, slowB, 3*time.Hour)
	c.keep(t, healthy, embargo)
	c.change(t, slowB, 2*pass, "b")
}

func TestSL2_ASecondNodeWaitsForTheEmbargo(t *testing.T) {
	c := withMarkOnA(t)
	c.change(t, healthy, probation, "")
	c.keep(t, healthy, time.Minute)
	c.change(t, slowB, embargo-probation-time.Minute, "b")
}

func TestSL3_ANodeNearTheLimitKeepsItsMark(t *testing.T) {
	withMarkOnA(t).keep(t, reports{"a": syncs(15 * ms), "b": {}, "c": {}}, 2*time.Hour)
}

func TestSL3_EachRelapseDoublesTheProbation(t *testing.T) {
	var c cluster
	for _, seconds := range []time.Duration{30, 60, 120, 240, 480, 960, 1920, 1920} {
		c.policy = Policy{} // that of another controller
		c.change(t, slowA, 2*pass, "a")
		c.change(t, healthy, seconds*time.Second, "")
	}
	if c.keep(t, healthy, forgetAfter); c.mark != (Mark{}) {
		t.Errorf("the mark is not forgotten: %+v", c.mark)
	}
}
