package node_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

func rebuild(t *testing.T, c *nodetest.Cluster, shard shardmap.ShardID, s *nodetest.Server, replica shardmap.ReplicaID) error {
	t.Helper()
	_, err := askController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.RebuildReplicaResponse, error) {
		return admin.RebuildReplica(ctx, &adminv1.RebuildReplicaRequest{Shard: uint64(shard), Node: string(s.Node().Self().ID), Replica: uint64(replica)})
	})
	return err
}

func replicaID(t *testing.T, s *nodetest.Server, shard shardmap.ShardID) shardmap.ReplicaID {
	t.Helper()
	g, runs := s.Node().Store().Group(shard)
	if !runs {
		t.Fatalf("no replica of shard %d runs on %s", shard, s.Name)
	}
	return g.Replica()
}

func wantEvent(t *testing.T, c *nodetest.Cluster, kind string, shard uint64) {
	t.Helper()
	resp, err := askController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.EventsResponse, error) {
		return admin.Events(ctx, &adminv1.EventsRequest{})
	})
	if !slices.ContainsFunc(resp.GetEvents(), func(e *adminv1.Event) bool { return e.GetKind() == kind && e.GetShard() == shard }) {
		t.Errorf("no %s event for shard %d in %v (%v)", kind, shard, resp, err)
	}
}

func wantHealthy(t *testing.T, c *nodetest.Cluster, healthy bool) {
	t.Helper()
	if report := health.Diagnose(dial(t, c, 1).status(), time.Now()); report.Healthy != healthy {
		t.Errorf("healthy is %t, with the problems %v", report.Healthy, report.Problems)
	}
}

func leadBy(t *testing.T, c *nodetest.Cluster, shard shardmap.ShardID, s *nodetest.Server) {
	t.Helper()
	await(t, s.Name+" leads", func() bool {
		leader := leaderOf(c, shard)
		if leader != nil && leader != s {
			g, _ := leader.Node().Store().Group(shard)
			_ = g.TransferLeadership(t.Context(), s.Node().Self().ID) // retried
		}
		return leader == s
	})
}

// forkN1 leaves n1 with a write that n2 and n3 have replaced with another, and returns the replica of
// shard 2 that n1 has quarantined. With sameTerm, both writes have the same index and term.
func forkN1(t *testing.T, c *nodetest.Cluster, sameTerm bool) (diverged raftstore.Quarantined) {
	n1, n2, n3 := c.Servers[0], c.Servers[1], c.Servers[2]
	if sameTerm {
		leadBy(t, c, 2, n2) // so both sides hold an election
	} else {
		leadBy(t, c, 2, n1)
	}
	leadBy(t, c, shardmap.SystemShard, n1)
	time.Sleep(time.Second)
	image := n3.Image()
	n2.Crash(0, nil)
	dial(t, c, 0).put("k", "lost")
	time.Sleep(time.Second)
	n3.Crash(0, nil)
	stopNodes(t, n1)
	n3.SetImage(image)
	n3.Configure(func(c *config.Config) { c.AllowStaleData = true })
	startNodes(t, n2, n3)
	dial(t, c, 1).put("k", "kept")
	awaitServed(t, c)
	if sameTerm { // whoever needed more elections, n1 must not depose the others
		for _, s := range []*nodetest.Server{n2, n3, n2, n3, n2} {
			leadBy(t, c, 2, s)
		}
	}
	startNodes(t, n1)
	await(t, "n1 quarantines its replica", func() bool { return len(n1.Node().Store().Quarantined()) > 0 })
	if diverged = n1.Node().Store().Quarantined()[0]; diverged.Shard != 2 || !diverged.Diverged() {
		t.Fatalf("quarantined: %+v", diverged)
	}
	return diverged
}

func TestL7_ADivergedReplicaStopsAndIsKeptUntilItIsRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 1, Configure: func(i int, c *config.Config) { placing(i, c); withAdmin(i, c) }})
		n1, diverged := c.Servers[0], forkN1(t, c, true)
		dial(t, c, 0).wantValue("k", "kept")
		restart(t, n1)
		time.Sleep(2 * time.Minute) // any other quarantined replica has been replaced by now
		if series, _ := scrape(t, c, 0); series["ringfort_node_replicas_diverged"] != 1 {
			t.Errorf("n1 reports %v diverged replicas", series["ringfort_node_replicas_diverged"])
		}
		wantHealthy(t, c, false)
		wantEvent(t, c, "diverged", 2)
		if err := rebuild(t, c, 2, c.Servers[1], replicaID(t, c.Servers[1], 2)); !errors.Is(err, kverr.Conflict) {
			t.Errorf("rebuilding a replica that the quorum needs: %v", err)
		}

		if err := rebuild(t, c, 2, n1, diverged.Replica); err != nil {
			t.Fatal(err)
		}
		if kept := n1.Node().Store().Archive().List(); len(kept) != 1 || kept[0].ID != diverged.Replica {
			t.Errorf("n1 has set aside %+v, want the diverged replica", kept)
		}
		rebuilt := replicaID(t, n1, 2)
		if err := rebuild(t, c, 2, n1, diverged.Replica); err != nil || replicaID(t, n1, 2) != rebuilt {
			t.Errorf("a retry replaced the new replica, or failed: %v", err)
		}
		leadBy(t, c, 2, n1)
		dial(t, c, 0).wantValue("k", "kept")
		time.Sleep(time.Second)
		wantHealthy(t, c, true)
	})
}

// Leaders of earlier releases send no probes.
func TestL7_AnAppliedEntryIsNeverDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		earlier := func(int) int { return shardmap.MembersLevel }
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 1, NewestLevel: earlier, Intercept: func(int) transport.Intercept {
			return func(_ shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
				if m.GetAppend().GetProbe() != nil {
					m = proto.CloneOf(m)
					m.Append.Probe = nil
				}
				send(m)
			}
		}})
		forkN1(t, c, false)
	})
}

func TestL7_MovingADivergedReplicaKeepsItsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 1})
		n1, diverged, n4 := c.Servers[0], forkN1(t, c, false), c.Add()
		n4.Configure(seeds(c.Servers[1]))
		startNodes(t, n4)
		time.Sleep(10 * time.Second)
		if _, err := move(t, c, 2, n1, n4); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if kept := n1.Node().Store().Quarantined(); !slices.Contains(kept, diverged) {
			t.Fatalf("n1 keeps %v", kept)
		}
		if err := rebuild(t, c, 2, n1, diverged.Replica); err != nil {
			t.Fatal(err)
		}
		wantHealthy(t, c, true)
	})
}

func TestBackgroundVerificationReportsAMismatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 1, Configure: func(i int, c *config.Config) {
			withAdmin(i, c)
			c.VerifyInterval = 20 * time.Second
		}})
		damaged, key := c.Servers[2], []byte("planted")
		stopNodes(t, damaged)
		if err := damaged.EditState(func(db *pebble.DB) error {
			return db.Set(state.DataKey(nil, shardmap.SlotOf(key), key), []byte("x"), pebble.NoSync)
		}); err != nil {
			t.Fatal(err)
		}
		startNodes(t, damaged)
		time.Sleep(time.Minute)
		wantEvent(t, c, "inconsistent", 2)
		next := c.Servers[(leaderOf(c, shardmap.SystemShard).Index+1)%3]
		leadBy(t, c, shardmap.SystemShard, next) // the result survives a failover
		wantHealthy(t, c, false)
		if series, _ := scrape(t, c, next.Index); series["ringfort_verify_shards_inconsistent"] != 1 || series["ringfort_verify_oldest_age_seconds"] <= 0 {
			t.Errorf("metrics: %v inconsistent, age %v", series["ringfort_verify_shards_inconsistent"], series["ringfort_verify_oldest_age_seconds"])
		}

		leadBy(t, c, 2, damaged)
		if err := rebuild(t, c, 2, c.Servers[0], replicaID(t, c.Servers[0], 2)); !errors.Is(err, kverr.Conflict) {
			t.Errorf("rebuilding from a leader that differs from the majority: %v", err)
		}
		if err := rebuild(t, c, 2, damaged, replicaID(t, damaged, 2)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		wantEvent(t, c, "consistent", 2)
		wantHealthy(t, c, true)
	})
}

func TestTheLeaderOfTheSystemShardCanBeRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 1})
		leader := leaderOf(c, shardmap.SystemShard)
		old := replicaID(t, leader, shardmap.SystemShard)
		if err := rebuild(t, c, shardmap.SystemShard, leader, old); err != nil || replicaID(t, leader, shardmap.SystemShard) == old {
			t.Fatalf("the replica was not replaced: %v", err)
		}
		time.Sleep(time.Second)
		wantHealthy(t, c, true)
	})
}
