package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// A quorum recovery abandons the history of the lost replicas. These tests check that it stays abandoned.

// The lost nodes return behind a partition and elect each other. When it heals, Raft's streams are
// back before gossip, which contacts unknown members only every 5 to 15 seconds.
func TestLostNodesThatReturnDoNotQuarantineTheRecoveredReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 6, Shards: 1})
		system, data := c.Holders(shardmap.SystemShard)
		c.PlaceOn(t, 2, data...)
		survivor, lost := data[0], data[1:]
		kept := append(system, survivor)
		nodetest.LoseNodes(lost...)
		c.RecoverFound(t, 2)
		raw := c.Client(t, system[0].Index)
		raw.MustPut("k", "after")
		time.Sleep(30 * time.Second)

		nodetest.EachLink(lost, kept, c.Network.CutBoth)
		nodetest.StartNodes(t, lost...)
		time.Sleep(15 * time.Second)
		c.SilenceGossip(true)
		for _, s := range lost { // they still see each other
			c.ForgeGossip(gossip.Member{Node: s.Node().Self(), Cluster: s.Node().Map().ClusterID()})
		}
		nodetest.EachLink(lost, kept, c.Network.HealBoth)
		time.Sleep(5 * time.Second)
		c.SilenceGossip(false)
		time.Sleep(30 * time.Second)
		if q := survivor.Node().Store().Quarantined(); len(q) > 0 {
			t.Errorf("the recovered replica is quarantined: %+v", q)
		}
		raw.WantValue("k", "after")
	})
}

// The order of docs/operate/repair.md: the system shard is recovered, then a data shard is recreated. The lost
// nodes return behind a partition, and their system shard changes its map.
func TestAFenceSurvivesTheMapOfASystemShardFromBeforeARecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 6, Shards: 1})
		system, others := c.Holders(shardmap.SystemShard)
		lost := []*nodetest.Server{system[1], system[2], others[0]}
		kept := []*nodetest.Server{system[0], others[1], others[2]}
		c.PlaceOn(t, 2, lost...)
		raw := c.Client(t, kept[0].Index)
		raw.MustPut("k", "old")
		nodetest.LoseNodes(lost...)
		c.RecoverSystemOn(t, kept[0])
		c.MustRecreate(t, 2)
		c.AwaitReplicas(t, 3)
		raw.MustPut("k", "new")

		nodetest.EachLink(lost, kept, c.Network.CutBoth)
		stale := lost[0].Node().Map().Epoch()
		lost[2].Move("elsewhere.test:7401", "elsewhere.test:7501")
		nodetest.StartNodes(t, lost...)
		nodetest.Await(t, "the old system shard changes its map", func() bool { return lost[0].Node().Map().Epoch() > stale })
		nodetest.EachLink(lost, kept, c.Network.HealBoth)
		time.Sleep(time.Minute)
		for _, s := range c.Servers {
			if m := s.Node().Map(); len(m.Fences()) != 1 {
				t.Errorf("%s has lost the fence; its map has %v", s.Name, m.Records())
			}
		}
		for _, s := range c.Servers {
			c.Client(t, s.Index).WantValue("k", "new")
		}
	})
}

// splitAt asks once for a split of shard 2.
func splitAt(t *testing.T, c *nodetest.Cluster, at uint32, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	_, err := c.Client(t, c.Leader(shardmap.SystemShard).Index).SplitShard(ctx, &adminv1.SplitShardRequest{Shard: 2, At: at})
	return err
}

// abandonSplit starts a cluster in which data[0] and data[1] commit a split of shard 2 at slot 8192 and
// fail before anybody else hears of it. The shard is then recovered from data[2].
func abandonSplit(t *testing.T, points *failpoint.Set) (c *nodetest.Cluster, system, data []*nodetest.Server) {
	t.Helper()
	var deaf atomic.Pointer[shardmap.NodeID]
	intercept := func(int) transport.Intercept {
		return func(to shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
			if d := deaf.Load(); d == nil || m.GetGroup() < 2 || m.GetGroup() == 2 && to != *d {
				send(m)
			}
		}
	}
	c = nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 6, Shards: 1, Intercept: intercept,
		Failpoints: func(int) *failpoint.Set { return points }})
	system, data = c.Holders(shardmap.SystemShard)
	c.PlaceOn(t, 2, data...)
	c.LeadBy(t, 2, data[0])
	time.Sleep(10 * time.Second)
	deaf.Store(new(data[2].Node().Self().ID))
	if splitAt(t, c, 8192, 3*time.Second) == nil {
		t.Fatal("the split was not interrupted")
	}
	nodetest.LoseNodes(data[:2]...)
	deaf.Store(nil)
	c.RecoverFound(t, 2)
	time.Sleep(30 * time.Second)
	return c, system, data
}

// The lost nodes return with the halves of the abandoned split.
func TestASplitThatARecoveryAbandonedDoesNotReturn(t *testing.T) {
	for name, variant := range map[string]struct {
		returning int
		repeated  bool // the operator splits the shard again, which gives it the abandoned arc epoch
		slow      bool // the returning nodes have the newest map before they start the abandoned shard
	}{
		"one returns": {returning: 1},
		"two return":  {returning: 2},
		"repeated":    {returning: 2, repeated: true},
		"slow start":  {returning: 2, repeated: true, slow: true},
	} {
		t.Run(name, func(t *testing.T) {
			returning := variant.returning
			synctest.Test(t, func(t *testing.T) {
				var points failpoint.Set
				c, system, data := abandonSplit(t, &points)
				if variant.repeated {
					if err := splitAt(t, c, 8192, time.Minute); err != nil {
						t.Fatal(err)
					}
				}
				var router *nodetest.Server // a node without a replica, which goes by the map
				for _, s := range system {
					if _, has := s.Node().Store().Group(2); !has {
						router = s
					}
				}
				raw := c.Client(t, router.Index)
				for k := range 20 {
					raw.MustPut(fmt.Sprint("k", k), "after")
				}
				wantAll := func(through nodetest.Client) {
					for k := range 20 {
						through.WantValue(fmt.Sprint("k", k), "after")
					}
				}
				var delayed atomic.Bool
				if variant.slow {
					points.Hook(func(at failpoint.Name) {
						if at == failpoint.CreateLogged { // the split was applied again, and its new shard is about to start
							delayed.Store(true)
							time.Sleep(time.Second)
						}
					})
				}
				nodetest.StartNodes(t, data[:returning]...)
				time.Sleep(30 * time.Second)
				if variant.slow && !delayed.Load() {
					t.Fatal("no returning node applied the split again")
				}
				wantAll(raw)
				for _, s := range data[:returning] {
					for _, g := range s.Node().Store().Groups() {
						if _, known := router.Node().Map().Shard(g.Shard()); !known {
							t.Errorf("%s still runs shard %d of the abandoned split", s.Name, g.Shard())
						}
					}
					if q := s.Node().Store().Quarantined(); len(q) > 0 {
						t.Errorf("%s keeps %+v although the shard is fully replicated", s.Name, q)
					}
					wantAll(c.Client(t, s.Index))
				}

				before := router.Node().Map()
				if _, err := c.Recreate(t, 2, false); !errors.Is(err, kverr.Conflict) {
					t.Fatalf("a dry run for a healthy shard: %v", err)
				}
				time.Sleep(30 * time.Second)
				if now := router.Node().Map(); len(now.Records()) != len(before.Records()) {
					t.Errorf("a refused dry run changed the shards from\n%v to\n%v", before.Records(), now.Records())
				}
				wantAll(raw)
			})
		})
	}
}

// The lost nodes return and receive the newest map, but cannot remove the abandoned shard yet. They
// are a quorum of it.
func TestASplitThatARecoveryAbandonedDoesNotServeWhileItIsKept(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for name, variant := range map[string]struct {
		repeatedAt uint32 // where the operator splits the shard again, if at all
		cutOff     bool   // the returning nodes cannot reach the recovered shard; otherwise it lacks voters
	}{
		"same split":   {repeatedAt: 8192},
		"later slot":   {repeatedAt: 12000},
		"not repeated": {cutOff: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, system, data := abandonSplit(t, nil)
				lost := data[:2]
				if variant.repeatedAt != 0 {
					if err := splitAt(t, c, variant.repeatedAt, time.Minute); err != nil {
						t.Fatal(err)
					}
				}
				key := "k"
				for shardmap.SlotOf([]byte(key)) < 12000 {
					key += "k"
				}
				raw := c.Client(t, system[0].Index)
				raw.MustPut(key, "after")
				unreachable, _ := c.Holders(2)
				if variant.cutOff {
					unreachable = slices.DeleteFunc(unreachable, func(s *nodetest.Server) bool { return !s.Up() })
				} else {
					if err := c.SetFactor(t, 5); err != nil {
						t.Fatal(err)
					}
					time.Sleep(30 * time.Second)
					owner, _ := system[0].Node().Map().Lookup(shardmap.SlotOf([]byte(key)))
					c.LeadBy(t, owner.Shard, data[2])
					// The controller would put new replicas in the place of the abandoned ones at once.
					unreachable = []*nodetest.Server{c.Leader(shardmap.SystemShard)}
				}
				nodetest.EachLink(lost, unreachable, c.Network.CutBoth)

				nodetest.StartNodes(t, lost...)
				want := "after"
				for round := range 10 {
					time.Sleep(time.Second)
					s := lost[round%2]
					through := c.Client(t, s.Index)
					ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
					got, err := through.Get(ctx, &kvv1.GetRequest{Key: []byte(key)})
					if err == nil && string(got.GetValue()) != want || err != nil && !variant.cutOff && round > 1 {
						t.Errorf("a read through %s returned %q, %v; want %q", s.Name, got.GetValue(), err, want)
					}
					if _, err := through.Put(ctx, &kvv1.PutRequest{Key: []byte(key), Value: fmt.Append(nil, round)}); err == nil {
						want = fmt.Sprint(round)
					}
					cancel()
					raw.WantValue(key, want)
				}
				if n := leaders(c, 3); n != 0 {
					t.Errorf("%d nodes lead the abandoned shard", n)
				}
				if rec, redirects := lost[0].Node().Parts().Local.DataShards().SplitOff(8192); redirects {
					t.Errorf("%s redirects clients to shard %d", lost[0].Name, rec.Shard)
				}
				nodetest.EachLink(lost, unreachable, c.Network.HealBoth)
				c.AwaitReplicas(t, system[0].Node().Map().ReplicationFactor())
				raw.WantValue(key, want)
			})
		})
	}
}

// The versions of a rebuilt system shard count writes, so one write does not overtake an abandoned map.
func TestARebuiltSystemShardOvertakesAnAbandonedMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 6, Shards: 1})
		c.LoseReplicas(shardmap.SystemShard)
		c.RebuildSystem(t, func(i int) adminv1.AdminClient { return c.Client(t, i) })
		c.AwaitReplicas(t, 3)
		system, others := c.Holders(shardmap.SystemShard)
		lost := []*nodetest.Server{system[1], system[2], others[0]}
		kept := []*nodetest.Server{system[0], others[1], others[2]}
		c.PlaceOn(t, 2, kept...)
		time.Sleep(10 * time.Second)
		nodetest.LoseNodes(lost...)
		c.RecoverSystemOn(t, kept[0])
		c.AwaitReplicas(t, 3)

		nodetest.EachLink(lost, kept, c.Network.CutBoth)
		nodetest.StartNodes(t, lost...)
		for i := 0; lost[0].Node().Map().Epoch() < kept[0].Node().Map().Epoch()+5; i++ {
			if err := lost[2].Stop(); err != nil {
				t.Fatal(err)
			}
			lost[2].Move(fmt.Sprint("elsewhere", i, ".test:7401"), fmt.Sprint("elsewhere", i, ".test:7501"))
			nodetest.StartNodes(t, lost[2])
			time.Sleep(10 * time.Second)
			if i > 100 {
				t.Fatal("the old system shard does not change its map")
			}
		}
		if err := lost[2].Stop(); err != nil {
			t.Fatal(err)
		}
		nodetest.EachLink(lost, kept, c.Network.HealBoth)
		time.Sleep(3 * time.Minute)
		want := kept[0].Node().Map()
		for _, s := range lost[:2] {
			m := s.Node().Map()
			got, _ := m.Shard(shardmap.SystemShard)
			if rec, _ := want.Shard(shardmap.SystemShard); got.MemberEpoch != rec.MemberEpoch {
				t.Errorf("%s keeps the abandoned map of epoch %d; the real one has %d", s.Name, m.Epoch(), want.Epoch())
			}
		}
		if n := leaders(c, shardmap.SystemShard); n != 1 {
			t.Errorf("%d nodes lead the system shard", n)
		}
	})
}
