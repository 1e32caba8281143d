package controller

import (
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

// The copy of a replica fills a narrow link whichever node leads, and starts again after each transfer.
func TestSL4_LeadersDoNotFleeFromTheirOwnTraffic(t *testing.T) {
	const shard = shardmap.ShardID(2)
	for name, tc := range map[string]struct {
		prepare    func(*Controller)
		successors int
	}{
		"a shard at rest": {func(*Controller) {}, 1},
		"a moving shard":  {func(c *Controller) { c.locks.touched[shard] = true }, 0},
		"a second escape": {func(c *Controller) { c.given[placement.HandOver{Shard: shard, To: nodeID(2)}] = time.Now() }, 0},
	} {
		o := observe(3, 6, 0)
		c, m := o.controller(t)
		c.given = make(map[placement.HandOver]time.Time)
		tc.prepare(c)
		led := placement.Led{Shard: shard, Nodes: []shardmap.NodeID{nodeID(0), nodeID(1), nodeID(2)}}
		slow := []placement.Link{placement.LinkBetween(nodeID(0), nodeID(1))}
		if got := c.withOnlyBetter(m, led, slow, runningMembers(m, o.status)).Nodes[1:]; len(got) != tc.successors {
			t.Errorf("%s: the successors are %v", name, got)
		}
	}
}
