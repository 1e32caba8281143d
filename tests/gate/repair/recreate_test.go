package repair

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testcert"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

func TestLostShardIsRecreatedAndItsOldReplicasAreFenced(t *testing.T) {
	for _, factor := range []int{1, 3} {
		t.Run(fmt.Sprint("factor=", factor), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 2 * factor, ReplicationFactor: factor})
				kept, lost := c.Holders(shardmap.SystemShard)
				c.PlaceOn(t, 2, lost...)
				c.PlaceOn(t, 3, kept...)
				key, other := c.KeyOf(2), c.KeyOf(3)
				raw := c.Client(t, kept[0].Index)
				raw.MustPut(other, "kept")
				app, err := client.Open(t.Context(), "kv://"+kept[0].Address(), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
				if err != nil {
					t.Fatal(err)
				}
				defer app.Close()
				session := client.NewSession()
				before, err := app.Put(t.Context(), key, []byte("old"), client.WithSession(session))
				if err != nil {
					t.Fatal(err)
				}
				if _, err := c.Recreate(t, 2, true); !errors.Is(err, kverr.Conflict) {
					t.Fatalf("recreating a healthy shard: %v", err)
				}
				for _, s := range lost { // a clean stop flushes, so the old value is readable right after a start
					if err := s.Stop(); err != nil {
						t.Fatal(err)
					}
				}
				nodetest.LoseNodes()

				epoch := kept[0].Node().Map().Epoch()
				if plan, err := c.Recreate(t, 2, false); err != nil || len(plan.GetUnreachable()) != factor || kept[0].Node().Map().Epoch() != epoch {
					t.Fatalf("dry run: %v, %v", plan, err)
				}
				shard := c.MustRecreate(t, 2)
				if _, err := app.Get(t.Context(), key, client.InSession(session)); !errors.Is(err, client.ErrNotFound) {
					t.Fatalf("reading in a session from before the loss: %v", err)
				}
				g, _ := c.Leader(shard).Node().Store().Group(shard)
				if _, err := g.Watch(t.Context(), uint64(before.Version), false); !errors.Is(err, kverr.Compacted) {
					t.Errorf("resuming a watch from before the loss: %v", err)
				}
				if after, err := app.Put(t.Context(), key, []byte("new")); err != nil || after.Version <= before.Version {
					t.Fatalf("version %v follows %v: %v", after, before, err)
				}
				if again, err := c.Recreate(t, 2, true); err != nil || !again.GetAlreadyDone() {
					t.Fatalf("repeating the request: %v, %v", again, err)
				}

				// The lost nodes return together, and hear of the fence only after a delay.
				nodetest.EachLink(lost, kept, c.Network.CutBoth)
				time.AfterFunc(500*time.Millisecond, func() { nodetest.EachLink(lost, kept, c.Network.HealBoth) })
				nodetest.StartNodes(t, lost...)
				returned := c.Client(t, lost[0].Index)
				for range 100 {
					resp, _ := returned.Get(t.Context(), &kvv1.GetRequest{Key: []byte(key), Level: kvv1.ReadLevel_READ_LEVEL_ANY})
					if string(resp.GetValue()) == "old" || leaders(c, 2) > 0 {
						t.Fatalf("an old replica serves: read %q, %d leaders", resp.GetValue(), leaders(c, 2))
					}
					time.Sleep(50 * time.Millisecond)
				}
				c.AwaitReplicas(t, factor)
				c.PlaceOn(t, shard, lost...)
				returned.WantValue(key, "new")
				returned.WantValue(other, "kept")
			})
		})
	}
}

func TestEitherHalfOfASplitCanBeRecreated(t *testing.T) {
	for lost, kept := range map[shardmap.ShardID]shardmap.ShardID{2: 3, 3: 2} {
		t.Run(fmt.Sprint("shard=", lost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, elect := nodetest.StartWithUnledSplit(t)
				raw := c.Client(t, 0)
				for k := range 20 {
					raw.MustPut(fmt.Sprint("k", k), "v")
				}
				time.AfterFunc(time.Second, func() { c.LoseReplicas(lost) }) // before the map has the split
				if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2, At: 8192}); err == nil {
					t.Fatal("the split was not interrupted")
				}
				elect()
				fresh := c.MustRecreate(t, lost)
				c.AwaitReplicas(t, 3)
				c.AwaitServed(t)
				raw.WantValue(c.KeyOf(kept), "v")
				raw.WantValue(c.KeyOf(fresh), "")

				key := c.KeyOf(kept)
				first, _ := c.Servers[0].Node().Map().Lookup(0)
				if _, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: uint64(first.Shard)}); err != nil {
					t.Fatal(err)
				}
				c.AwaitReplicas(t, 3)
				raw.WantValue(key, "v")
			})
		})
	}
}

func TestShardsLostDuringAMergeCanBeRecreated(t *testing.T) {
	for _, lost := range [][]shardmap.ShardID{{2}, {3}, {2, 3}, {shardmap.SystemShard}} {
		t.Run(fmt.Sprint(lost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger()})
				raw, keys := c.Client(t, 0), map[shardmap.ShardID]string{2: c.KeyOf(2), 3: c.KeyOf(3)}
				for _, key := range keys {
					raw.MustPut(key, "v")
				}
				c.BeginMerge(t, 2, 3)
				for _, shard := range lost {
					c.LoseReplicas(shard)
				}
				if len(lost) == 2 {
					if _, err := c.Recreate(t, 3, true); !errors.Is(err, kverr.Conflict) {
						t.Fatalf("recreating the right shard of an undecided merge: %v", err)
					}
				}
				for _, shard := range lost {
					if shard == shardmap.SystemShard {
						c.RebuildSystem(t, func(i int) adminv1.AdminClient { return c.Client(t, i) })
					} else {
						c.MustRecreate(t, shard)
					}
				}
				c.AwaitReplicas(t, 3)
				for shard, key := range keys {
					if !slices.Contains(lost, shard) {
						raw.WantValue(key, "v")
					}
					raw.MustPut(key, "w")
				}
				first, _ := c.Servers[0].Node().Map().Lookup(0)
				if _, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: uint64(first.Shard)}); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

func TestLostSystemShardIsRebuiltFromTheSurvivors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 6})
		lost, kept := c.Holders(shardmap.SystemShard)
		c.PlaceOn(t, 2, lost[0], lost[1], kept[0])
		c.PlaceOn(t, 3, kept...)
		raw := c.Client(t, kept[0].Index)
		for k := range 20 {
			raw.MustPut(fmt.Sprint("k", k), "v")
		}
		if _, err := c.SetSetting(t.Context(), "split-load", "123456"); err != nil {
			t.Fatal(err)
		}
		if err := c.SetQuota(t.Context(), 0, "k", 1000); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // the surviving replica of shard 2 gets the last write
		nodetest.LoseNodes(lost...)
		c.RebuildSystem(t, func(i int) adminv1.AdminClient { return c.Client(t, i) })
		c.RecoverFound(t, 2)
		kept = append(kept, c.JoinNode(t, kept[0]))
		c.AwaitReplicas(t, 3)
		if resp, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 3}); err != nil || resp.GetChild().GetShard() < 1000 {
			t.Fatalf("a new shard must not get an id that the lost system shard may have used: %v, %v", resp, err)
		}

		// The lost nodes run in isolation and change their map later than the survivors did.
		nodetest.EachLink(lost, kept, c.Network.CutBoth)
		stale := lost[0].Node().Map().Epoch()
		lost[0].Move("elsewhere.test:7401", "elsewhere.test:7501")
		nodetest.StartNodes(t, lost...)
		nodetest.Await(t, "the old system shard changes its map", func() bool { return lost[1].Node().Map().Epoch() > stale })
		nodetest.EachLink(lost, kept, c.Network.HealBoth)
		c.AwaitReplicas(t, 3)
		c.AwaitServed(t)
		for _, s := range c.Servers {
			if len(s.Node().Map().Fences()) != 1 {
				t.Errorf("%s uses the map of the old system shard", s.Name)
			}
			if got, err := s.Setting(t.Context(), "split-load"); got.GetValue() != "123456" {
				t.Errorf("%s lost the cluster setting: %v, %v", s.Name, got, err)
			}
			if got, err := s.Quotas(t.Context()); len(got) != 1 {
				t.Errorf("%s lost the storage quota: %v", s.Name, err)
			}
		}
		for _, s := range lost { // their last known leader of shard 2 is one of themselves
			returned := c.Client(t, s.Index)
			for k := range 20 {
				returned.WantValue(fmt.Sprint("k", k), "v")
			}
		}
	})
}

func TestRebuiltSystemShardKeepsAccessControl(t *testing.T) {
	dir := testcert.Dir(t, nodetest.Hosts, append([]string{"root"}, nodetest.SampleUsers[1:]...))
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.StartWithCerts(t, dir, nodetest.Hosts, nil)
		as := func(user string) func(int) adminv1.AdminClient {
			return func(i int) adminv1.AdminClient {
				return adminv1.NewAdminClient(nodetest.NewCaller(t, dir, certs.Identity{Kind: certs.User, Name: user}).Conn(c, i, false))
			}
		}
		table, _ := nodetest.SampleAccess(t)
		for _, user := range table.GetUsers() {
			user.Roles = nil
		}
		version := c.SetAccess(t, dir, table).GetVersion()
		for range 2 {
			c.LoseReplicas(shardmap.SystemShard)
			c.RebuildSystem(t, as("root"))
			for _, s := range c.Servers {
				s.Crash(0, nodetest.Rand(1))
			}
			nodetest.StartNodes(t, c.Servers...)
			c.AwaitReplicas(t, 3)
			c.AwaitServed(t)
			held, err := as("root")(c.Leader(shardmap.SystemShard).Index).GetAccess(t.Context(), &adminv1.GetAccessRequest{})
			if err != nil || held.GetVersion() <= version || held.GetTable().String() != table.String() {
				t.Fatalf("the table had version %d and is now %v: %v", version, held, err)
			}
			version = held.GetVersion()
			for _, s := range c.Servers {
				if _, err := as(nodetest.SampleUsers[1])(s.Index).RecreateShard(t.Context(), &adminv1.RecreateShardRequest{Shard: 1}); !nodetest.Refused(t, err) {
					t.Errorf("%s admits a user without permissions", s.Name)
				}
			}
		}
	})
}

// A recovered or rebuilt system shard may not know of a merge that had begun.
func TestShardThawsAlthoughTheSystemShardForgotItsMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger()})
		left, _ := c.Servers[0].Node().Map().Shard(2)
		right, _ := c.Leader(3).Node().Store().Group(3)
		if _, err := right.Merge(t.Context(), state.Merge{Step: state.MergeFreeze, Left: left, Right: right.Record()}); err != nil {
			t.Fatal(err)
		}
		c.Client(t, 0).MustPut(c.KeyOf(3), "v")
	})
}

func TestSystemShardIsNotRecoveredFromAReplicaThatMissedAFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 6, Shards: 1})
		system, others := c.Holders(shardmap.SystemShard)
		c.PlaceOn(t, 2, others...)
		c.LoseReplicas(2)
		lagging := system[0]
		nodetest.LoseNodes(lagging)
		replacement := c.MustRecreate(t, 2)
		time.Sleep(20 * time.Second)
		c.PlaceOn(t, replacement, others...)
		c.Client(t, others[0].Index).MustPut("k", "v")
		nodetest.LoseNodes(system[1:]...)
		nodetest.StartNodes(t, lagging)
		time.Sleep(20 * time.Second)
		if _, err := c.RecoverShard(t, lagging, shardmap.SystemShard, uint64(nodetest.ReplicaID(t, lagging, shardmap.SystemShard))); !errors.Is(err, kverr.Conflict) {
			time.Sleep(10 * time.Second)
			m := others[0].Node().Map()
			t.Fatalf("got %v, want a conflict; the map has the fences %v and the shards %v", err, m.Fences(), m.Records())
		}

		req := &adminv1.RecreateShardRequest{Shard: uint64(shardmap.SystemShard), Confirm: true, DiscardReplicas: true}
		if !slices.ContainsFunc(others, func(s *nodetest.Server) bool {
			conn := c.Conn(s.Index)
			defer conn.Close()
			_, err := adminv1.NewAdminClient(conn).RecreateShard(t.Context(), req)
			return err == nil
		}) {
			t.Fatal("no node rebuilt the system shard")
		}
		c.Client(t, lagging.Index).WantValue("k", "v")
	})
}
