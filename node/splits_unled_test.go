package node_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// withUnledSplit is a cluster of three in which shard 3, which the first split makes, has no leader
// before elect is called.
func withUnledSplit(t *testing.T) (c *nodetest.Cluster, elect func()) {
	var heard atomic.Bool
	c = nodetest.Start(t, nodetest.Options{Logger: logger(), Nodes: 3, Shards: 1, Intercept: func(int) transport.Intercept {
		return func(_ shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
			if m.GetGroup() != 3 || heard.Load() {
				send(m)
			}
		}
	}})
	return c, func() { heard.Store(true) }
}

// F5: a record knows of one split. So there is no other before a majority has the new shard.
func TestF5_TheNextSplitWaitsForTheNewShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, elect := withUnledSplit(t)
		for range 2 {
			_, err := split(t, c, &adminv1.SplitShardRequest{Shard: 2})
			g, _ := leaderOf(c, 2).Node().Store().Group(2)
			if last := g.Lineage().Child.Shard; err == nil || last != 3 {
				t.Fatalf("shard 3 has never been led, and the last split has made shard %d: %v", last, err)
			}
		}
		elect()
		if resp, err := split(t, c, &adminv1.SplitShardRequest{Shard: 2}); err != nil || resp.GetChild().GetShard() != 4 {
			t.Errorf("once it is led: %v, %v", resp, err)
		}
	})
}

// Nor does a replica leave before that: it may have the new shard's data in its log only.
func TestF5_AMoveWaitsForTheNewShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, elect := withUnledSplit(t)
		if _, err := split(t, c, &adminv1.SplitShardRequest{Shard: 2}); err == nil {
			t.Fatal("the split has ended without a leader")
		}
		from, to := c.Servers[(leaderOf(c, 2).Index+1)%3], c.Add()
		to.Configure(seeds(c.Servers[0]))
		if err := to.Start(); err != nil {
			t.Fatal(err)
		}
		await(t, "the map has the new node", func() bool { return len(leaderOf(c, 1).Node().Map().Nodes()) == 4 })
		err := tryMove(t, c, from, to, 20*time.Second)
		if with, _ := holders(c, 2); err == nil || len(with) != 4 {
			t.Fatalf("shard 3 has never been led, and shard 2 is on %d nodes: %v", len(with), err)
		}
		elect()
		await(t, "the move is finished once it is led", func() bool { with, _ := holders(c, 2); return len(with) == 3 })
	})
}

// F3: a new map comes that does not have the new shard yet. Its replicas stay.
func TestF3_AShardThatTheMapLacksStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, elect := withUnledSplit(t)
		ended := make(chan error, 1)
		go func() {
			_, err := split(t, c, &adminv1.SplitShardRequest{Shard: 2})
			ended <- err
		}()
		copies := func() int { with, _ := holders(c, 3); return len(with) }
		await(t, "all nodes have the new shard", func() bool { return copies() == 3 })
		late := c.Add()
		late.Configure(seeds(c.Servers[0]))
		if err := late.Start(); err != nil {
			t.Fatal(err)
		}
		n := c.Servers[0].Node()
		await(t, "the map has the new node", func() bool { return len(n.Map().Nodes()) == 4 })
		time.Sleep(5 * time.Second)
		if _, mapped := n.Map().Shard(3); mapped || copies() != 3 {
			t.Errorf("the new shard is on %d nodes, and in the map: %t", copies(), mapped)
		}
		elect()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
