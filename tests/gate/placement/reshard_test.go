package placement

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func startForReshard(t *testing.T, o nodetest.Options) *nodetest.Cluster {
	o.Logger, o.Production = nodetest.Logger(), true
	return nodetest.Start(t, o)
}

func mustReshard(t *testing.T, c *nodetest.Cluster, req *adminv1.ReshardRequest) *adminv1.ReshardResponse {
	t.Helper()
	var resp *adminv1.ReshardResponse
	var err error
	nodetest.Await(t, "a controller answers", func() bool {
		resp, err = c.Reshard(t.Context(), req)
		return kverr.KindOf(err) != kverr.NotLeader
	})
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// awaitReshard waits for the running reshard, which must end with n equal shards.
func awaitReshard(t *testing.T, c *nodetest.Cluster, n int) {
	t.Helper()
	for began := time.Now(); c.LatestReshard(t.Context()).GetTarget().GetState() != adminv1.ReshardState_RESHARD_STATE_DONE; time.Sleep(100 * time.Millisecond) {
		if time.Since(began) > 5*time.Minute {
			t.Fatalf("the reshard is not done: %v", c.LatestReshard(t.Context()))
		}
	}
	wantShards(t, c, n)
}

func wantShards(t *testing.T, c *nodetest.Cluster, n int) {
	t.Helper()
	if arcs := c.Running()[0].Arcs(); !slices.Equal(arcs, shardmap.Arcs(n)) {
		t.Fatalf("the slot ranges are %v, want %d equal ones", arcs, n)
	}
}

func countEvents(t *testing.T, c *nodetest.Cluster, kind string) (n int) {
	t.Helper()
	if err := c.SystemAdmin(t, func(a adminv1.AdminClient) error {
		resp, err := a.Events(t.Context(), &adminv1.EventsRequest{})
		n = len(slices.DeleteFunc(resp.GetEvents(), func(e *adminv1.Event) bool { return e.GetKind() != kind }))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return n
}

func TestPM11_AReshardHoldsAsIfTheClusterHadBeenFormedSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startForReshard(t, nodetest.Options{})
		if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2, At: 100}); err != nil {
			t.Fatal(err)
		}
		if plan := mustReshard(t, c, &adminv1.ReshardRequest{Shards: 1, DryRun: true}).GetProgress(); plan.GetMergesLeft() != 6 {
			t.Errorf("the dry run reports %v", plan)
		}
		if latest := c.LatestReshard(t.Context()); latest == nil || latest.GetTarget() != nil {
			t.Errorf("after the dry run, the latest reshard is %v", latest)
		}
		endWrites := c.WriteMeanwhile(t)
		mustReshard(t, c, &adminv1.ReshardRequest{Shards: 1})
		if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2}); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("a split during the reshard: %v", err)
		}
		awaitReshard(t, c, 1)
		c.Client(t, 0).WantWritten(endWrites())
		time.Sleep(15 * time.Second)
		wantShards(t, c, 1)

		mustReshard(t, c, &adminv1.ReshardRequest{Shards: 6})
		awaitReshard(t, c, 6)
		if splits, merges := countEvents(t, c, "split"), countEvents(t, c, "merged"); splits != 1+5 || merges != 6 {
			t.Errorf("there were %d splits and %d merges", splits, merges)
		}
		c.JoinNode(t, c.Servers[0])
		nodetest.Await(t, "the shards follow the nodes again", func() bool { return len(c.Servers[0].Arcs()) == 8 })
	})
}

func TestPM11_AReshardWaitsForANodeAndOutlastsARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// An operator's command does not depend on the automatic rules.
		c := startForReshard(t, nodetest.Options{Shards: 3, Configure: func(_ int, c *config.Config) { c.Balance, c.SplitBytes = false, 0 }})
		down := c.Servers[(c.Leader(shardmap.SystemShard).Index+1)%3]
		down.Crash(100, nodetest.Rand(1))
		mustReshard(t, c, &adminv1.ReshardRequest{Shards: 1})
		nodetest.Await(t, "the status names the node", func() bool {
			r := health.Diagnose(c.Client(t, (down.Index+1)%3).Status(), time.Now()).Reshard
			return r != nil && strings.Contains(r.Reason, down.Name+", which is unreachable")
		})
		mustReshard(t, c, &adminv1.ReshardRequest{Cancel: true})
		if target := c.LatestReshard(t.Context()).GetTarget(); target.GetState() != adminv1.ReshardState_RESHARD_STATE_CANCELED || target.GetShards() != 3 {
			t.Errorf("after the cancellation, the target is %v", target)
		}
		mustReshard(t, c, &adminv1.ReshardRequest{Shards: 5})
		mustReshard(t, c, &adminv1.ReshardRequest{Shards: 2})
		for _, s := range c.Running() {
			s.Crash(50, nodetest.Rand(2))
		}
		for _, s := range c.Servers {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		awaitReshard(t, c, 2)
	})
}

// Neighbors share a copyset, so nothing has to be copied unless rebalancing interferes.
func TestPM11_OneShardPerCopysetMovesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startForReshard(t, nodetest.Options{Nodes: 6})
		mustReshard(t, c, &adminv1.ReshardRequest{Shards: 2})
		awaitReshard(t, c, 2)
		time.Sleep(10 * time.Second)
		if moves := countEvents(t, c, "moved"); moves > 0 || len(c.ReplicaSets()) != 2 {
			t.Errorf("after %d moves, the shards are on %v", moves, c.ReplicaSets())
		}
	})
}

func TestPM11_TheLayoutRestsAfterAReshard(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for _, tc := range []struct{ nodes, from, to, sets, leaders int }{
		{3, 96, 6, 1, 3}, {3, 1, 6, 1, 3}, {3, 6, 20, 1, 3}, {6, 1, 2, 2, 2}, {6, 12, 1, 1, 1}, {6, 12, 13, 2, 6}, {9, 18, 3, 3, 3},
	} {
		t.Run(fmt.Sprintf("%d nodes from %d to %d", tc.nodes, tc.from, tc.to), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startForReshard(t, nodetest.Options{Nodes: tc.nodes, Shards: tc.from})
				mustReshard(t, c, &adminv1.ReshardRequest{Shards: uint32(tc.to)})
				awaitReshard(t, c, tc.to)
				time.Sleep(time.Minute)
				epoch := c.Servers[0].Node().Map().Epoch()
				time.Sleep(6 * time.Minute) // longer than any rule waits
				wantShards(t, c, tc.to)
				leaders := make(map[*nodetest.Server]bool)
				for _, rec := range c.Servers[0].Node().Map().Records()[:tc.to] {
					leaders[c.Leader(rec.Shard)] = true
				}
				if now := c.Servers[0].Node().Map().Epoch(); now != epoch || len(c.ReplicaSets()) != tc.sets || len(leaders) != tc.leaders {
					t.Errorf("the map went from epoch %d to %d, and %d nodes lead the shards on %v", epoch, now, len(leaders), c.ReplicaSets())
				}
			})
		})
	}
}

// startTooLargeForOne starts one node whose data needs two shards.
func startTooLargeForOne(t *testing.T, shards int) *nodetest.Cluster {
	c := startForReshard(t, nodetest.Options{Nodes: 1, Shards: shards, Configure: func(_ int, c *config.Config) { c.SplitBytes = 8 << 20 }})
	client, random := c.Client(t, 0), nodetest.Rand(1)
	for k := range 160 {
		value := make([]byte, 64<<10)
		for i := range value {
			value[i] = byte(random.IntN(256))
		}
		client.MustPut(fmt.Sprint("k", k), string(value))
	}
	nodetest.Restart(t, c.Servers[0]) // only flushed data has a size
	c.AwaitServed(t)
	return c
}

// Otherwise the cluster would count as one with two shards per node, and be split further.
func TestPM12_AutoIsRefusedIfTheOneShardOfASmallClusterDoesNotFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startTooLargeForOne(t, 1)
		time.Sleep(5 * time.Minute) // for the split
		if _, err := c.Reshard(t.Context(), &adminv1.ReshardRequest{Automatic: true}); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("the reshard returned %v", err)
		}
	})
}

func TestPM12_ANumberThatTheDataForbidsIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startTooLargeForOne(t, 4)
		for _, dry := range []bool{true, false} {
			_, err := c.Reshard(t.Context(), &adminv1.ReshardRequest{Shards: 1, DryRun: dry})
			if kverr.KindOf(err) != kverr.Conflict || !strings.Contains(err.Error(), "above 8.0 MiB (split-bytes); the next number that fits is 2") {
				t.Fatalf("a reshard to one shard: %v", err)
			}
		}
		mustReshard(t, c, &adminv1.ReshardRequest{Shards: 2})
		awaitReshard(t, c, 2)
	})
}

func TestTheStatusDoesNotTakeAReshardForAnAutomaticSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startForReshard(t, nodetest.Options{Nodes: 1, Shards: 1})
		mustReshard(t, c, &adminv1.ReshardRequest{Shards: 2})
		awaitReshard(t, c, 2)
		time.Sleep(time.Minute)
		if split := c.Client(t, 0).Status().GetLastSplit(); split != nil {
			t.Errorf("the status reports %v", split)
		}
	})
}
