package controller

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

func (o *observed) transfers(t *testing.T) []placement.HandOver {
	c, m := o.controller(t)
	nodes, led, _ := c.leadership(m, o.status, o.view)
	return placement.Leaders(nodes, led)
}

func TestALaggingReplicaIsGivenNoLeadership(t *testing.T) {
	for name, caughtUp := range map[string]*bool{"caught up": proto.Bool(true), "lagging": proto.Bool(false)} {
		o := observe(3, 6, 0)
		for _, s := range o.status.Shards {
			s.Replicas[1].CaughtUp, s.Replicas[2].CaughtUp = caughtUp, caughtUp
		}
		if due := o.transfers(t); (len(due) == 0) != (name == "lagging") {
			t.Errorf("%s: the transfers are %v", name, due)
		}
	}
}

func TestAnUnreachableNodePausesOnlyItsOwnLeaders(t *testing.T) {
	o := observe(4, 6, 0)
	o.status.Nodes[3].Reachable = false
	for _, rec := range o.spec.Records[:3] {
		rec.Replicas[2].Node = nodeID(3)
	}
	due := o.transfers(t)
	for _, h := range due {
		if h.Shard <= 3 {
			t.Errorf("%+v, although a replica of the shard is down", h)
		}
	}
	if len(due) != 4 {
		t.Errorf("the transfers of one pass are %v", due)
	}
}

// A leadership that a node was given and has lost is not given to it again.
func TestLeadersAreNotForcedOnNodes(t *testing.T) {
	o := observe(3, 6, 0)
	c, m := o.controller(t)
	c.given = make(map[placement.HandOver]time.Time)
	for _, h := range o.transfers(t) {
		c.given[placement.HandOver{Shard: h.Shard, To: h.To}] = time.Now()
	}
	nodes, led, free := c.leadership(m, o.status, o.view)
	for _, h := range placement.Leaders(nodes, led) {
		if _, again := c.given[placement.HandOver{Shard: h.Shard, To: h.To}]; again {
			t.Errorf("%+v is tried again", h)
		}
	}
	if free {
		t.Error("the imbalance that remains would be blamed on the shards")
	}
}

// The next controller would wait for --repair-after again.
func TestTheSystemShardKeepsItsLeaderWhileARepairIsPending(t *testing.T) {
	o := observe(4, 6, 0)
	o.status.Nodes[3].Reachable = false
	o.spec.Records[2].Replicas[2].Node = nodeID(3)
	c, m := o.controller(t)
	c.silent = map[shardmap.NodeID]time.Time{nodeID(3): time.Now()}
	_, led, _ := c.leadership(m, o.status, o.view)
	for _, s := range led {
		if s.Shard == shardmap.SystemShard && len(s.Nodes) > 1 {
			t.Errorf("the system shard may go to %v", s.Nodes[1:])
		}
	}
}
