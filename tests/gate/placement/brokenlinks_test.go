package placement

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/testing/quotafs"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// A leader at a broken link serves nothing through the other end, not even the deletes that free space.
func TestP11_ANodeLowOnSpaceLeadsWhileTheOthersCannotReachEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards = 2
		disks := make([]*quotafs.FS, 3)
		c := nodetest.Start(t, nodetest.Options{
			Logger: nodetest.Logger(), Shards: shards, Configure: nodetest.WithPlacement,
			Tune: func(_ int, o *raftstore.Options) { o.LowSpaceBytes, o.BallastBytes = nodetest.LowSpace, -1 },
			WrapDisk: func(i int, disk vfs.FS) vfs.FS {
				quota, err := quotafs.New(disk, "/data", nodetest.SmallDisk)
				if err != nil {
					t.Error(err)
				}
				disks[i] = quota
				return quota
			},
		})
		disks[0].FillUp(nodetest.LowSpace - 1<<20)
		time.Sleep(10 * time.Second)
		c.Network.CutBoth(1, 2)
		time.Sleep(45 * time.Second)
		for second := range 40 { // long enough for another attempt to give the leaderships away
			if _, leaders := loads(c, shards); leaders == nil || leaders[1]+leaders[2] > 0 {
				t.Fatalf("after %d s with a broken link, the nodes lead %v shards", 45+second, leaders)
			}
			time.Sleep(time.Second)
		}
		nodetest.EachLink(c.Servers, c.Servers, c.Network.Heal)
		time.Sleep(time.Minute)
		if _, leaders := loads(c, shards); leaders == nil || leaders[0] > 0 {
			t.Errorf("with the link repaired, the nodes lead %v shards", leaders)
		}
	})
}

func TestP11_ReplicasAreNotRebalancedWhileALinkIsBroken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards = 3
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: shards, Configure: nodetest.WithPlacement})
		c.Network.CutBoth(1, 2)
		time.Sleep(45 * time.Second)
		if _, err := c.Join(t.Context(), c.Servers[0], 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if replicas, _ := loads(c, shards); !slices.Equal(replicas, []int{4, 4, 4, 0}) {
			t.Fatalf("with a broken link, the nodes have %v replicas", replicas)
		}
		nodetest.EachLink(c.Servers, c.Servers, c.Network.Heal)
		awaitEven(t, c, shards)
	})
}

// In these tests, gossip does not route around a broken link, as if its port were blocked.
func TestP11_ABrokenLinkToTheControllerDoesNotRemoveANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		impatient := func(_ int, c *config.Config) { c.RepairAfter = 5 * time.Second }
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 3, Configure: impatient})
		before, _ := loads(c, 3)
		controller := c.Leader(shardmap.SystemShard).Index
		c.Network.CutBoth(controller, (controller+1)%4)
		time.Sleep(time.Minute)
		if after, _ := loads(c, 3); after == nil || !slices.Equal(after, before) {
			t.Errorf("the nodes had %v replicas, and now have %v", before, after)
		}
	})
}

func TestP11_ANodeThatHasLostMostLinksIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		impatient := func(_ int, c *config.Config) { c.RepairAfter = 5 * time.Second }
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 5, Shards: 4, Configure: impatient})
		system, others := c.Holders(shardmap.SystemShard)
		nodetest.EachLink(others[:1], system, c.Network.CutBoth)
		time.Sleep(2 * time.Minute)
		status, err := c.Client(t, system[0].Index).ClusterStatus(t.Context(), &adminv1.ClusterStatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range status.GetShards() {
			for _, r := range s.GetRecord().GetReplicas() {
				if r.GetNodeId() == string(others[0].Node().Self().ID) {
					t.Errorf("shard %d keeps its replica on %s", s.GetRecord().GetShard(), others[0].Name)
				}
			}
		}
	})
}

func TestP11_ALeaderOutOfTheControllersReachGivesUpItsShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards = 5
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 5, Shards: shards})
		system, others := c.Holders(shardmap.SystemShard)
		isolated, witness := others[0], others[1]
		var shared shardmap.ShardID
		for shard := shardmap.SystemShard + 1; shard <= shardmap.SystemShard+shards; shard++ {
			if with, _ := c.Holders(shard); slices.Contains(with, isolated) && slices.Contains(with, witness) {
				shared = shard
			}
		}
		if shared == 0 {
			t.Fatal("the two nodes have no shard in common")
		}
		if leader := c.Leader(shared); leader != isolated {
			request := &adminv1.TransferLeaderRequest{Shard: uint64(shared), ToNode: string(isolated.Node().Self().ID)}
			if _, err := c.Client(t, leader.Index).TransferLeader(t.Context(), request); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		nodetest.EachLink(others[:1], system, c.Network.CutBoth)
		time.Sleep(30 * time.Second)
		if c.Leader(shared) != witness {
			t.Errorf("%s has not taken over shard %d", witness.Name, shared)
		}
	})
}
