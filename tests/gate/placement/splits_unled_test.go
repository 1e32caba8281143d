package placement

import (
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
)

// F5: a record knows of one split. So there is no other before a majority has the new shard.
func TestF5_TheNextSplitWaitsForTheNewShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, elect := nodetest.StartWithUnledSplit(t)
		for range 2 {
			_, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2})
			g, _ := c.Leader(2).Node().Store().Group(2)
			if last := g.Lineage().Child.Shard; err == nil || last != 3 {
				t.Fatalf("shard 3 has never been led, and the last split has made shard %d: %v", last, err)
			}
		}
		elect()
		if resp, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2}); err != nil || resp.GetChild().GetShard() != 4 {
			t.Errorf("once it is led: %v, %v", resp, err)
		}
	})
}

// Nor does a replica leave before that: it may have the new shard's data in its log only.
func TestF5_AMoveWaitsForTheNewShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, elect := nodetest.StartWithUnledSplit(t)
		if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2}); err == nil {
			t.Fatal("the split has ended without a leader")
		}
		from, to := c.Servers[(c.Leader(2).Index+1)%3], c.Add()
		to.Configure(nodetest.WithSeeds(c.Servers[0]))
		if err := to.Start(); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "the map has the new node", func() bool { return len(c.Leader(1).Node().Map().Nodes()) == 4 })
		err := tryMove(t, c, from, to, 20*time.Second)
		if with, _ := c.Holders(2); err == nil || len(with) != 4 {
			t.Fatalf("shard 3 has never been led, and shard 2 is on %d nodes: %v", len(with), err)
		}
		elect()
		nodetest.Await(t, "the move is finished once it is led", func() bool { with, _ := c.Holders(2); return len(with) == 3 })
	})
}

// F3: a new map comes that does not have the new shard yet. Its replicas stay.
func TestF3_AShardThatTheMapLacksStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, elect := nodetest.StartWithUnledSplit(t)
		ended := make(chan error, 1)
		go func() {
			_, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2})
			ended <- err
		}()
		copies := func() int { with, _ := c.Holders(3); return len(with) }
		nodetest.Await(t, "all nodes have the new shard", func() bool { return copies() == 3 })
		late := c.Add()
		late.Configure(nodetest.WithSeeds(c.Servers[0]))
		if err := late.Start(); err != nil {
			t.Fatal(err)
		}
		n := c.Servers[0].Node()
		nodetest.Await(t, "the map has the new node", func() bool { return len(n.Map().Nodes()) == 4 })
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
