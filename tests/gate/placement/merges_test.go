package placement

import (
	"bytes"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Shards are merged, and split again, while clients write. Their replicas are on other nodes at
// first. Nothing acknowledged is lost, also after all power fails, and the map has every slot once.
func TestShardsAreMergedUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 4})
		endWrites := c.WriteMeanwhile(t)
		for i := range 3 {
			resp, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2, Right: uint64(3 + i)})
			if err != nil {
				t.Errorf("merge %d: %v", i, err)
			}
			time.Sleep(time.Second)
			if arc := resp.GetRecord().GetArc(); arc.GetFrom() != 0 || arc.GetTo() != uint32(shardmap.Slots*(i+2)/4) {
				t.Errorf("merge %d: slots %v", i, arc)
			}
		}
		if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2}); err != nil {
			t.Error(err)
		}
		if _, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2}); err != nil {
			t.Error(err)
		}
		written := endWrites()
		for _, s := range c.Servers {
			s.Crash(50, nodetest.Rand(uint64(s.Index)))
		}
		for _, s := range c.Servers {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		c.AwaitServed(t)
		client := c.Client(t, 3)
		for w, n := range written {
			if n < 100 {
				t.Errorf("only %d writes by client %d", n, w)
			}
			for k := range n {
				client.WantValue(fmt.Sprintf("w%d/%d", w, k), "v")
			}
		}
		for _, s := range c.Servers {
			if m := s.Node().Map(); !m.Complete() || len(m.Records()) != 2 {
				t.Errorf("%d shards, complete: %t", len(m.Records()), m.Complete())
			}
			if q := s.Node().Store().Quarantined(); len(q) > 0 {
				t.Errorf("quarantined: %+v", q)
			}
		}
	})
}

// A merge that cannot be is refused before anything is done, and one that was done is not done
// again.
func TestMergesThatAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: 4})
		for name, tc := range map[string]struct {
			req  *adminv1.MergeShardRequest
			want kverr.Kind
		}{
			"the system shard": {&adminv1.MergeShardRequest{Shard: 1}, kverr.Invalid},
			"no shard":         {&adminv1.MergeShardRequest{Shard: 77}, kverr.Invalid},
			"the last one":     {&adminv1.MergeShardRequest{Shard: 5}, kverr.Invalid},
			"no neighbours":    {&adminv1.MergeShardRequest{Shard: 2, Right: 4}, kverr.Conflict},
		} {
			if _, err := c.Merge(t, tc.req); kverr.KindOf(err) != tc.want {
				t.Errorf("%s: %v", name, err)
			}
		}
		if resp, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2, DryRun: true}); err != nil || resp.GetRecord().GetArc().GetTo() != shardmap.Slots/2 {
			t.Errorf("a dry run: %v, %v", resp, err)
		}
		for range 2 {
			resp, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2, Right: 3})
			if err != nil || resp.GetRecord().GetArc().GetTo() != shardmap.Slots/2 {
				t.Errorf("merged: %v, %v", resp, err)
			}
		}
		down := c.Servers[0]
		if down == c.Leader(shardmap.SystemShard) {
			down = c.Servers[1]
		}
		down.Crash(100, nodetest.Rand(1))
		if _, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2, Right: 4}); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("with a node down: %v", err)
		}
		client := c.Client(t, c.Leader(shardmap.SystemShard).Index)
		client.MustPut("k", "v")
	})
}

// Operators who merge at the same time wait for each other, and each hears what came of it.
func TestOperatorsMergeAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: 4})
		requests := []*adminv1.MergeShardRequest{{Shard: 2, Right: 3}, {Shard: 3, Right: 4}, {Shard: 2, Right: 3}, {Shard: 4, Right: 5}}
		errs := make([]error, len(requests))
		var operators sync.WaitGroup
		for i, req := range requests {
			operators.Go(func() { _, errs[i] = c.Merge(t, req) })
		}
		operators.Wait()
		for i, err := range errs {
			if kind := kverr.KindOf(err); err != nil && kind != kverr.Invalid && kind != kverr.Conflict {
				t.Errorf("%v: %v", requests[i], err)
			}
		}
		if errs[0] != nil || errs[2] != nil {
			t.Errorf("two who wanted the same: %v, %v", errs[0], errs[2])
		}
		c.AwaitServed(t)
		if m := c.Leader(shardmap.SystemShard).Node().Map(); !m.Complete() || len(m.Records()) > 4 {
			t.Errorf("%+v", m.Records())
		}
	})
}

// Who repeats a split or a merge, since the answer was lost, wants no more and no fewer shards by it.
func TestARepeatedChangeCountsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: 3})
		wanted := func() (n string) {
			system, _ := c.Leader(shardmap.SystemShard).Node().Store().Group(shardmap.SystemShard)
			if err := system.ScanLocal(func(key, value []byte, _ uint64) error {
				if bytes.Equal(key, registry.WantedShardsKey()) {
					n = string(value)
				}
				return nil
			}); err != nil {
				t.Fatal(err)
			}
			return n
		}
		for range 2 {
			if _, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2, Right: 3}); err != nil {
				t.Fatal(err)
			}
		}
		if n := wanted(); n != "-1" {
			t.Errorf("after one merge %s more shards are wanted", n)
		}
		rec, _ := c.Leader(shardmap.SystemShard).Node().Map().Shard(4)
		for range 2 {
			if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 4, ArcEpoch: rec.ArcEpoch}); err != nil {
				t.Fatal(err)
			}
		}
		if n := wanted(); n != "0" {
			t.Errorf("after a merge and a split %s more shards are wanted", n)
		}
	})
}

// Whoever leads the system shard may die in the middle of a merge. Its successor takes the merge
// back, or finishes it, and the shard that was frozen serves again.
func TestTheNextControllerEndsAMerge(t *testing.T) {
	for _, committed := range []bool{false, true} {
		t.Run(fmt.Sprint("committed ", committed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: 2})
				client := c.Client(t, 0)
				for k := range 50 {
					client.MustPut(fmt.Sprint("k", k), "v")
				}
				plan := c.BeginMerge(t, 2, 3)
				if committed {
					g, _ := c.Leader(2).Node().Store().Group(2)
					plan.Step = state.MergeCommit
					if rec, err := g.Merge(t.Context(), plan); err != nil || rec.Arc.To != shardmap.Slots {
						t.Fatal(rec, err)
					}
				}
				old := c.Leader(shardmap.SystemShard)
				old.Crash(50, nodetest.Rand(1))
				if err := old.Start(); err != nil {
					t.Fatal(err)
				}
				want := 3
				if committed {
					want = 2
				}
				for end := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
					settled := true
					for _, s := range c.Servers {
						m := s.Node().Map()
						settled = settled && m.Complete() && len(m.Records()) == want
						for _, g := range s.Node().Store().Groups() {
							settled = settled && !g.Lineage().Frozen()
						}
					}
					if settled {
						break
					}
					if time.Now().After(end) {
						t.Fatal("the merge is not ended")
					}
				}
				client = c.Client(t, 1)
				for k := range 50 {
					client.WantValue(fmt.Sprint("k", k), "v")
					client.MustPut(fmt.Sprint("k", k), "w")
				}
			})
		})
	}
}

// A node is away when two shards are merged, and others take its place in the merged one before it is
// back. It gives up both of its replicas then, though the map has never heard of one of them since.
func TestAMergeIsOverForANodeThatWasReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: 2})
		plan := c.BeginMerge(t, 2, 3)
		away := c.Servers[0]
		if away == c.Leader(shardmap.SystemShard) {
			away = c.Servers[1]
		}
		gone := away.Node().Self().ID
		away.Crash(100, nodetest.Rand(1))
		plan.Step = state.MergeCommit
		nodetest.Await(t, "the shards are merged", func() bool {
			leader := c.Leader(2)
			if leader == nil {
				return false
			}
			g, _ := leader.Node().Store().Group(2)
			rec, err := g.Merge(t.Context(), plan)
			return err == nil && rec.Arc.To == shardmap.Slots
		})
		nodetest.Await(t, "the system shard has a leader", func() bool { return c.Leader(shardmap.SystemShard) != nil })
		fresh := c.Add()
		fresh.Configure(func(cfg *config.Config) { cfg.Join = []string{c.Leader(shardmap.SystemShard).Address()} })
		if err := fresh.Start(); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "the new node knows the map", func() bool { return fresh.Node().Map() != nil })
		nodetest.Await(t, "the merged shard is on it", func() bool {
			return c.SystemAdmin(t, func(a adminv1.AdminClient) error {
				_, err := a.MoveReplica(t.Context(), &adminv1.MoveReplicaRequest{Shard: 2, FromNode: string(gone), ToNode: string(fresh.Node().Self().ID)})
				return err
			}) == nil
		})
		if err := away.Start(); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "it has given up what it had of both", func() bool {
			_, two := away.Node().Store().Group(2)
			_, three := away.Node().Store().Group(3)
			return !two && !three && away.Node().Store().Unowned() == nil && len(away.Node().Store().Quarantined()) == 0
		})
	})
}

// Shards that were split for their size are merged when they are small, down to as many as the
// cluster was formed with. What an operator has split stays.
func TestSmallShardsAreMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 1,
			Configure: func(_ int, c *config.Config) { c.SplitBytes = 8 << 20 }})
		client, random, written := c.Client(t, 0), nodetest.Rand(1), map[string]string{}
		for k := range 30 {
			value := make([]byte, 1<<20)
			for i := range value {
				value[i] = byte('a' + random.IntN(26))
			}
			written[fmt.Sprint("k", k)] = string(value)
			client.MustPut(fmt.Sprint("k", k), string(value))
		}
		shards := func() int { return len(c.Servers[0].Node().Map().Records()) - 1 }
		await := func(what string, holds func() bool) {
			for end := time.Now().Add(20 * time.Minute); !holds(); time.Sleep(time.Second) {
				if time.Now().After(end) {
					t.Fatalf("%s: %d shards", what, shards())
				}
			}
		}
		await("they are split", func() bool { return shards() >= 4 })
		if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2}); err != nil {
			t.Fatal(err)
		}
		c.Servers[0].Crash(100, nodetest.Rand(1))
		c.Servers[0].Configure(func(c *config.Config) { c.SplitBytes = 1 << 30 })
		if err := c.Servers[0].Start(); err != nil {
			t.Fatal(err)
		}
		await("they are merged", func() bool { return shards() == 2 })
		time.Sleep(10 * time.Minute)
		if shards() != 2 {
			t.Errorf("%d shards, of which an operator made one", shards())
		}
		client = c.Client(t, 0)
		for k, v := range written {
			client.WantValue(k, v)
		}
	})
}

// Shards that nobody has written to for long are merged, although a replica that was moved for it
// knows of an old time only.
func TestIdleShardsAreMerged(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 5, Shards: 4})
		c.Client(t, 0).MustPut("k", "v")
		time.Sleep(10 * time.Minute)
		for right := uint64(3); right <= 5; right++ {
			if _, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2, Right: right}); err != nil {
				t.Errorf("shard %d: %v", right, err)
			}
		}
		c.Client(t, 4).WantValue("k", "v")
	})
}

// A split that was planned before a merge is refused, and not taken for one that was made.
func TestASplitFromBeforeAMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 2})
		rec, _ := c.Servers[0].Node().Map().Shard(2)
		if _, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2}); err != nil {
			t.Fatal(err)
		}
		if resp, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2, ArcEpoch: rec.ArcEpoch}); !errors.Is(err, kverr.Conflict) {
			t.Errorf("%v, %v", resp, err)
		}
	})
}
