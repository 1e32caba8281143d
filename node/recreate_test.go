package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/certs"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testcert"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

func recreate(t *testing.T, c *nodetest.Cluster, shard shardmap.ShardID, confirm bool) (*adminv1.RecreateShardResponse, error) {
	t.Helper()
	return askController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.RecreateShardResponse, error) {
		return admin.RecreateShard(ctx, &adminv1.RecreateShardRequest{Shard: uint64(shard), Confirm: confirm})
	})
}

func mustRecreate(t *testing.T, c *nodetest.Cluster, shard shardmap.ShardID) shardmap.ShardID {
	t.Helper()
	resp, err := recreate(t, c, shard, true)
	if err != nil {
		t.Fatal(err)
	}
	return shardmap.ShardID(resp.GetNewShard())
}

// rebuildSystem asks all running nodes at once to rebuild the system shard. Exactly one must do so.
func rebuildSystem(t *testing.T, c *nodetest.Cluster, admin func(index int) adminv1.AdminClient) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	results, asked, rebuilt := make(chan error), 0, 0
	for _, s := range c.Servers {
		if s.Up() {
			asked++
			node := admin(s.Index)
			go func() {
				_, err := node.RecreateShard(ctx, &adminv1.RecreateShardRequest{Shard: uint64(shardmap.SystemShard), Confirm: true})
				results <- wire.ErrorFromStatus(err, wire.MaybeSent)
			}()
		}
	}
	var refusals error
	for range asked {
		err := <-results
		if refusals = errors.Join(refusals, err); err == nil {
			rebuilt++
		} else if !errors.Is(err, kverr.Conflict) {
			t.Errorf("a node neither rebuilt the system shard nor refused to: %v", err)
		}
	}
	if rebuilt != 1 {
		t.Fatalf("%d nodes rebuilt the system shard: %v", rebuilt, refusals)
	}
}

// placeOn moves the replicas of a shard to the given nodes.
func placeOn(t *testing.T, c *nodetest.Cluster, shard shardmap.ShardID, nodes ...*nodetest.Server) {
	t.Helper()
	with, _ := holders(c, shard)
	free := slices.DeleteFunc(slices.Clone(nodes), func(s *nodetest.Server) bool { return slices.Contains(with, s) })
	for i, from := range slices.DeleteFunc(with, func(s *nodetest.Server) bool { return slices.Contains(nodes, s) }) {
		if _, err := move(t, c, shard, from, free[i]); err != nil {
			t.Fatal(err)
		}
	}
}

// loseNodes crashes nodes and waits until gossip has noticed.
func loseNodes(servers ...*nodetest.Server) {
	for _, s := range servers {
		s.Crash(100, rng(1))
	}
	time.Sleep(20 * time.Second)
}

// loseReplicas quarantines all replicas of a shard, and leaves their nodes running.
func loseReplicas(c *nodetest.Cluster, shard shardmap.ShardID) {
	for _, s := range c.Servers {
		if g, here := s.Node().Store().Group(shard); here {
			s.Node().Store().Quarantine(g, errors.New("damaged by the test"))
		}
	}
}

func eachLink(these, those []*nodetest.Server, change func(a, b int)) {
	for _, a := range these {
		for _, b := range those {
			change(a.Index, b.Index)
		}
	}
}

// keyOf returns a key that belongs to a shard.
func keyOf(c *nodetest.Cluster, shard shardmap.ShardID) string {
	g, _ := leaderOf(c, shard).Node().Store().Group(shard)
	for i := 0; ; i++ {
		if key := fmt.Sprint("k", i); g.Record().Arc.Contains(shardmap.SlotOf([]byte(key))) {
			return key
		}
	}
}

func TestLostShardIsRecreatedAndItsOldReplicasAreFenced(t *testing.T) {
	for _, factor := range []int{1, 3} {
		t.Run(fmt.Sprint("factor=", factor), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: logger(), Nodes: 2 * factor, ReplicationFactor: factor})
				kept, lost := holders(c, shardmap.SystemShard)
				placeOn(t, c, 2, lost...)
				placeOn(t, c, 3, kept...)
				key, other := keyOf(c, 2), keyOf(c, 3)
				raw := dial(t, c, kept[0].Index)
				raw.put(other, "kept")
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
				if _, err := recreate(t, c, 2, true); !errors.Is(err, kverr.Conflict) {
					t.Fatalf("recreating a healthy shard: %v", err)
				}
				for _, s := range lost { // a clean stop flushes, so the old value is readable right after a start
					if err := s.Stop(); err != nil {
						t.Fatal(err)
					}
				}
				loseNodes()

				epoch := kept[0].Node().Map().Epoch()
				if plan, err := recreate(t, c, 2, false); err != nil || len(plan.GetUnreachable()) != factor || kept[0].Node().Map().Epoch() != epoch {
					t.Fatalf("dry run: %v, %v", plan, err)
				}
				shard := mustRecreate(t, c, 2)
				if _, err := app.Get(t.Context(), key, client.InSession(session)); !errors.Is(err, client.ErrNotFound) {
					t.Fatalf("reading in a session from before the loss: %v", err)
				}
				g, _ := leaderOf(c, shard).Node().Store().Group(shard)
				if _, err := g.Watch(t.Context(), uint64(before.Version), false); !errors.Is(err, kverr.Compacted) {
					t.Errorf("resuming a watch from before the loss: %v", err)
				}
				if after, err := app.Put(t.Context(), key, []byte("new")); err != nil || after.Version <= before.Version {
					t.Fatalf("version %v follows %v: %v", after, before, err)
				}
				if again, err := recreate(t, c, 2, true); err != nil || !again.GetAlreadyDone() {
					t.Fatalf("repeating the request: %v, %v", again, err)
				}

				// The lost nodes return together, and hear of the fence only after a delay.
				eachLink(lost, kept, c.Network.CutBoth)
				time.AfterFunc(500*time.Millisecond, func() { eachLink(lost, kept, c.Network.HealBoth) })
				startAll(t, lost...)
				returned := dial(t, c, lost[0].Index)
				for range 100 {
					resp, _ := returned.Get(t.Context(), &kvv1.GetRequest{Key: []byte(key), Level: kvv1.ReadLevel_READ_LEVEL_ANY})
					if string(resp.GetValue()) == "old" || leaders(c, 2) > 0 {
						t.Fatalf("an old replica serves: read %q, %d leaders", resp.GetValue(), leaders(c, 2))
					}
					time.Sleep(50 * time.Millisecond)
				}
				awaitReplicas(t, c, factor)
				placeOn(t, c, shard, lost...)
				returned.wantValue(key, "new")
				returned.wantValue(other, "kept")
			})
		})
	}
}

func TestEitherHalfOfASplitCanBeRecreated(t *testing.T) {
	for lost, kept := range map[shardmap.ShardID]shardmap.ShardID{2: 3, 3: 2} {
		t.Run(fmt.Sprint("shard=", lost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, elect := withUnledSplit(t)
				raw := dial(t, c, 0)
				for k := range 20 {
					raw.put(fmt.Sprint("k", k), "v")
				}
				time.AfterFunc(time.Second, func() { loseReplicas(c, lost) }) // before the map has the split
				if _, err := split(t, c, &adminv1.SplitShardRequest{Shard: 2, At: 8192}); err == nil {
					t.Fatal("the split was not interrupted")
				}
				elect()
				fresh := mustRecreate(t, c, lost)
				awaitReplicas(t, c, 3)
				awaitServed(t, c)
				raw.wantValue(keyOf(c, kept), "v")
				raw.wantValue(keyOf(c, fresh), "")

				key := keyOf(c, kept)
				first, _ := c.Servers[0].Node().Map().Lookup(0)
				if _, err := merge(t, c, &adminv1.MergeShardRequest{Shard: uint64(first.Shard)}); err != nil {
					t.Fatal(err)
				}
				awaitReplicas(t, c, 3)
				raw.wantValue(key, "v")
			})
		})
	}
}

func TestShardsLostDuringAMergeCanBeRecreated(t *testing.T) {
	for _, lost := range [][]shardmap.ShardID{{2}, {3}, {2, 3}, {shardmap.SystemShard}} {
		t.Run(fmt.Sprint(lost), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: logger()})
				raw, keys := dial(t, c, 0), map[shardmap.ShardID]string{2: keyOf(c, 2), 3: keyOf(c, 3)}
				for _, key := range keys {
					raw.put(key, "v")
				}
				beginMerge(t, c, 2, 3)
				for _, shard := range lost {
					loseReplicas(c, shard)
				}
				if len(lost) == 2 {
					if _, err := recreate(t, c, 3, true); !errors.Is(err, kverr.Conflict) {
						t.Fatalf("recreating the right shard of an undecided merge: %v", err)
					}
				}
				for _, shard := range lost {
					if shard == shardmap.SystemShard {
						rebuildSystem(t, c, func(i int) adminv1.AdminClient { return dial(t, c, i) })
					} else {
						mustRecreate(t, c, shard)
					}
				}
				awaitReplicas(t, c, 3)
				for shard, key := range keys {
					if !slices.Contains(lost, shard) {
						raw.wantValue(key, "v")
					}
					raw.put(key, "w")
				}
				first, _ := c.Servers[0].Node().Map().Lookup(0)
				if _, err := merge(t, c, &adminv1.MergeShardRequest{Shard: uint64(first.Shard)}); err != nil {
					t.Fatal(err)
				}
			})
		})
	}
}

func TestLostSystemShardIsRebuiltFromTheSurvivors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Nodes: 6})
		lost, kept := holders(c, shardmap.SystemShard)
		placeOn(t, c, 2, lost[0], lost[1], kept[0])
		placeOn(t, c, 3, kept...)
		raw := dial(t, c, kept[0].Index)
		for k := range 20 {
			raw.put(fmt.Sprint("k", k), "v")
		}
		if _, err := c.SetSetting(t.Context(), "split-load", "123456"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // the surviving replica of shard 2 gets the last write
		loseNodes(lost...)
		rebuildSystem(t, c, func(i int) adminv1.AdminClient { return dial(t, c, i) })
		recoverFound(t, c, 2)
		kept = append(kept, joinNode(t, c, kept[0]))
		awaitReplicas(t, c, 3)
		if resp, err := split(t, c, &adminv1.SplitShardRequest{Shard: 3}); err != nil || resp.GetChild().GetShard() < 1000 {
			t.Fatalf("a new shard must not get an id that the lost system shard may have used: %v, %v", resp, err)
		}

		// The lost nodes run in isolation and change their map later than the survivors did.
		eachLink(lost, kept, c.Network.CutBoth)
		stale := lost[0].Node().Map().Epoch()
		lost[0].Move("elsewhere.test:7401", "elsewhere.test:7501")
		startAll(t, lost...)
		await(t, "the old system shard changes its map", func() bool { return lost[1].Node().Map().Epoch() > stale })
		eachLink(lost, kept, c.Network.HealBoth)
		awaitReplicas(t, c, 3)
		awaitServed(t, c)
		for _, s := range c.Servers {
			if len(s.Node().Map().Fences()) != 1 {
				t.Errorf("%s uses the map of the old system shard", s.Name)
			}
			if got, err := s.Setting(t.Context(), "split-load"); got.GetValue() != "123456" {
				t.Errorf("%s lost the cluster setting: %v, %v", s.Name, got, err)
			}
		}
		for _, s := range lost { // their last known leader of shard 2 is one of themselves
			returned := dial(t, c, s.Index)
			for k := range 20 {
				returned.wantValue(fmt.Sprint("k", k), "v")
			}
		}
	})
}

func TestRebuiltSystemShardKeepsAccessControl(t *testing.T) {
	dir := testcert.Dir(t, testHosts, append([]string{"root"}, cellUsers[1:]...))
	synctest.Test(t, func(t *testing.T) {
		c := secureCluster(t, dir, testHosts, nil)
		as := func(user string) func(int) adminv1.AdminClient {
			return func(i int) adminv1.AdminClient {
				return adminv1.NewAdminClient(holder{t, dir, certs.Identity{Kind: certs.User, Name: user}}.conn(c, i, false))
			}
		}
		table, _ := cellTable(t)
		for _, user := range table.GetUsers() {
			user.Roles = nil
		}
		version := setAccess(t, c, dir, table).GetVersion()
		for range 2 {
			loseReplicas(c, shardmap.SystemShard)
			rebuildSystem(t, c, as("root"))
			for _, s := range c.Servers {
				s.Crash(0, rng(1))
			}
			startAll(t, c.Servers...)
			awaitReplicas(t, c, 3)
			awaitServed(t, c)
			held, err := as("root")(leaderOf(c, shardmap.SystemShard).Index).GetAccess(t.Context(), &adminv1.GetAccessRequest{})
			if err != nil || held.GetVersion() <= version || held.GetTable().String() != table.String() {
				t.Fatalf("the table had version %d and is now %v: %v", version, held, err)
			}
			version = held.GetVersion()
			for _, s := range c.Servers {
				if _, err := as(cellUsers[1])(s.Index).RecreateShard(t.Context(), &adminv1.RecreateShardRequest{Shard: 1}); !refused(t, err) {
					t.Errorf("%s admits a user without permissions", s.Name)
				}
			}
		}
	})
}

// A recovered or rebuilt system shard may not know of a merge that had begun.
func TestShardThawsAlthoughTheSystemShardForgotItsMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger()})
		left, _ := c.Servers[0].Node().Map().Shard(2)
		right, _ := leaderOf(c, 3).Node().Store().Group(3)
		if _, err := right.Merge(t.Context(), state.Merge{Step: state.MergeFreeze, Left: left, Right: right.Record()}); err != nil {
			t.Fatal(err)
		}
		dial(t, c, 0).put(keyOf(c, 3), "v")
	})
}

func TestSystemShardIsNotRecoveredFromAReplicaThatMissedAFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Nodes: 6, Shards: 1})
		system, others := holders(c, shardmap.SystemShard)
		placeOn(t, c, 2, others...)
		loseReplicas(c, 2)
		lagging := system[0]
		loseNodes(lagging)
		replacement := mustRecreate(t, c, 2)
		time.Sleep(20 * time.Second)
		placeOn(t, c, replacement, others...)
		dial(t, c, others[0].Index).put("k", "v")
		loseNodes(system[1:]...)
		startNodes(t, lagging)
		time.Sleep(20 * time.Second)
		if _, err := recoverShard(t, c, lagging, shardmap.SystemShard, uint64(replicaID(t, lagging, shardmap.SystemShard))); !errors.Is(err, kverr.Conflict) {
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
		dial(t, c, lagging.Index).wantValue("k", "v")
	})
}
