package controller

import (
	"context"
	"slices"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/control/slownode"
	"github.com/ringfort/ringfort/shardmap"
)

// markHolder stands for a cluster in which only one node receives the marks.
type markHolder struct {
	Observer
	node *adminv1.NodeSummary
}

func (h markHolder) ShareSlowMark(_ context.Context, mark *adminv1.SlowMark, _ []shardmap.Node) {
	h.node.Pace.Mark = mark
}

// withSlowDisk returns three nodes, of which the first leads all seven shards.
func withSlowDisk(slow int) *observed {
	o := observe(3, 6, 0)
	o.cfg.AvoidSlowNodes = true
	for _, n := range o.status.Nodes {
		n.Pace = new(adminv1.NodePace)
	}
	o.status.Nodes[slow].Pace.SyncUs = 100_000
	return o
}

// afterPasses returns a new controller after some passes.
func (o *observed) afterPasses(t *testing.T, passes time.Duration) (*Controller, *shardmap.Map) {
	c, m := o.controller(t)
	c.cluster = markHolder{node: o.status.Nodes[2]}
	for i := range passes {
		c.markSlowNode(t.Context(), m, o.status, time.Unix(0, 0).Add(i*controlInterval))
	}
	return c, m
}

func TestSL1_NothingIsSentWithoutASlowNode(t *testing.T) {
	for name, change := range map[string]func(*observed){
		"turned off":  func(o *observed) { o.cfg.AvoidSlowNodes = false },
		"hung disk":   func(o *observed) { o.status.Nodes[0].Disk.Hangs = true },
		"unreachable": func(o *observed) { o.status.Nodes[0].Reachable = false },
	} {
		o := withSlowDisk(0)
		change(o)
		if c, _ := o.afterPasses(t, 3); c.slow != "" || o.status.Nodes[2].Pace.Mark != nil {
			t.Errorf("%s: the mark is %v", name, o.status.Nodes[2].Pace.Mark)
		}
	}
}

func TestSL3_TheNextControllerContinuesFromTheNewestMark(t *testing.T) {
	o := withSlowDisk(0)
	o.status.Nodes[1].Pace.Mark = slownode.Mark{}.Proto(7)
	o.afterPasses(t, 2)
	c, m := o.afterPasses(t, 1)
	if c.slow != nodeID(0) {
		t.Fatalf("the new controller has marked %q", c.slow)
	}
	c.settings.AvoidSlowNodes, c.given = false, map[placement.HandOver]time.Time{{Shard: 2, To: nodeID(0)}: time.Now()}
	c.markSlowNode(t.Context(), m, o.status, time.Now())
	if mark := o.status.Nodes[2].Pace.Mark; c.slow != "" || mark.GetNodeId() != "" || len(c.given) > 0 {
		t.Errorf("with the setting off, the mark is %v and these transfers are blocked: %v", mark, c.given)
	}
}

func TestSL4_WhereTheLeadersOfASlowNodeGo(t *testing.T) {
	for name, tc := range map[string]struct {
		slow     int
		cordoned []int
		want     [3]int
	}{
		"evenly to the others":              {want: [3]int{0, 4, 3}},
		"not to a cordoned node":            {cordoned: []int{1}, want: [3]int{0, 0, 7}},
		"nowhere if all are cordoned":       {cordoned: []int{1, 2}},
		"once if it is also cordoned":       {cordoned: []int{0}, want: [3]int{0, 4, 3}},
		"a cordoned leader passes it over":  {slow: 1, cordoned: []int{0}, want: [3]int{0, 0, 7}},
		"a cordoned leader has no one else": {slow: 1, cordoned: []int{0, 2}, want: [3]int{0, 7, 0}},
	} {
		o := withSlowDisk(tc.slow)
		for _, i := range tc.cordoned {
			o.spec.Nodes[i].CordonedUntil = 1
		}
		c, m := o.afterPasses(t, 2)
		var got [3]int
		for _, h := range append(c.offCordoned(m, o.status), c.offSlow(m, o.status)...) {
			got[slices.IndexFunc(o.spec.Nodes, func(n shardmap.Node) bool { return n.ID == h.To })]++
		}
		if got != tc.want {
			t.Errorf("%s: the nodes receive %v leaderships, want %v", name, got, tc.want)
		}
	}
}

func TestSL4_RebalancingSkipsASlowNode(t *testing.T) {
	o := withSlowDisk(1)
	c, m := o.afterPasses(t, 2)
	nodes, led, _ := c.leadership(m, o.status, o.view)
	due := placement.Leaders(nodes, led)
	if len(due) == 0 || slices.ContainsFunc(due, func(h placement.HandOver) bool { return h.To == nodeID(1) }) {
		t.Errorf("the transfers are %v", due)
	}
}

func TestSL1_ALossyNodeIsMarkedAlthoughItsStatusComesTooLate(t *testing.T) {
	o := withSlowDisk(0)
	o.status.Nodes[0] = &adminv1.NodeSummary{Node: o.status.Nodes[0].Node, Alive: true}
	for _, peer := range o.status.Nodes[1:] {
		peer.LinksImpaired = []*adminv1.PeerLink{{NodeId: string(nodeID(0)), Up: true, Slow: true}}
	}
	if c, _ := o.afterPasses(t, 2); c.slow != nodeID(0) {
		t.Errorf("the controller has marked %q", c.slow)
	}
}
