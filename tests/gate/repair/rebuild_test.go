package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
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
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

func wantEvent(t *testing.T, c *nodetest.Cluster, kind string, shard uint64) {
	t.Helper()
	resp, err := nodetest.AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.EventsResponse, error) {
		return admin.Events(ctx, &adminv1.EventsRequest{})
	})
	if !slices.ContainsFunc(resp.GetEvents(), func(e *adminv1.Event) bool { return e.GetKind() == kind && e.GetShard() == shard }) {
		t.Errorf("no %s event for shard %d in %v (%v)", kind, shard, resp, err)
	}
}

func wantHealthy(t *testing.T, c *nodetest.Cluster, healthy bool) {
	t.Helper()
	if report := health.Diagnose(c.Client(t, 1).Status(), time.Now()); report.Healthy != healthy {
		t.Errorf("healthy is %t, with the problems %v", report.Healthy, report.Problems)
	}
}

func TestL7_ADivergedReplicaStopsAndIsKeptUntilItIsRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Configure: func(i int, c *config.Config) { nodetest.WithPlacement(i, c); nodetest.WithAdmin(i, c) }})
		n1, diverged := c.Servers[0], c.ForkN1(t, true)
		c.Client(t, 0).WantValue("k", "kept")
		nodetest.Restart(t, n1)
		time.Sleep(2 * time.Minute) // any other quarantined replica has been replaced by now
		if series, _ := c.Scrape(t, 0); series["ringfort_node_replicas_diverged"] != 1 {
			t.Errorf("n1 reports %v diverged replicas", series["ringfort_node_replicas_diverged"])
		}
		wantHealthy(t, c, false)
		wantEvent(t, c, "diverged", 2)
		if err := c.Rebuild(t, 2, c.Servers[1], nodetest.ReplicaID(t, c.Servers[1], 2)); !errors.Is(err, kverr.Conflict) {
			t.Errorf("rebuilding a replica that the quorum needs: %v", err)
		}

		if err := c.Rebuild(t, 2, n1, diverged.Replica); err != nil {
			t.Fatal(err)
		}
		if kept := n1.Node().Store().Archive().List(); len(kept) != 1 || kept[0].ID != diverged.Replica {
			t.Errorf("n1 has set aside %+v, want the diverged replica", kept)
		}
		rebuilt := nodetest.ReplicaID(t, n1, 2)
		if err := c.Rebuild(t, 2, n1, diverged.Replica); err != nil || nodetest.ReplicaID(t, n1, 2) != rebuilt {
			t.Errorf("a retry replaced the new replica, or failed: %v", err)
		}
		c.LeadBy(t, 2, n1)
		c.Client(t, 0).WantValue("k", "kept")
		time.Sleep(time.Second)
		wantHealthy(t, c, true)
	})
}

// A request without a probe is changed to replace the last applied entry, so only the guard of the log can notice.
func TestL7_AnAppliedEntryIsNeverDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var victim atomic.Pointer[shardmap.NodeID]
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Intercept: func(int) transport.Intercept {
			return func(to shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
				if id := victim.Load(); id != nil && *id == to && m.Group == 2 && len(m.GetAppend().GetEntries()) > 0 {
					victim.Store(nil)
					m = proto.CloneOf(m)
					m.Append.Entries = []*peerv1.Entry{{Index: m.Append.PrevIndex, Term: m.Append.Term + 1}}
					m.Append.PrevIndex--
				}
				send(m)
			}
		}})
		leader := c.Leader(2)
		follower := c.Servers[(leader.Index+1)%3]
		kv := c.Client(t, leader.Index)
		kv.MustPut("k", "before")
		kv.MustPut("k", "applied")
		time.Sleep(time.Second)
		victim.Store(new(follower.Node().Self().ID))
		kv.MustPut("k", "after")
		time.Sleep(time.Second)
		quarantined := follower.Node().Store().Quarantined()
		if len(quarantined) != 1 || !strings.Contains(fmt.Sprint(quarantined[0]), "the leader replaces it") {
			t.Errorf("quarantined: %+v", quarantined)
		}
	})
}

// The probes are emptied, so that only the entries of a request can show the fork.
func TestL7_TheEntriesOfARequestAreComparedToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Intercept: func(int) transport.Intercept {
			return func(_ shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
				if m.GetAppend().GetProbe() != nil {
					m = proto.CloneOf(m)
					m.Append.Probe = new(peerv1.Probe)
				}
				send(m)
			}
		}})
		c.ForkN1(t, false)
	})
}

func TestL7_MovingADivergedReplicaKeepsItsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
		n1, diverged, n4 := c.Servers[0], c.ForkN1(t, false), c.Add()
		n4.Configure(nodetest.WithSeeds(c.Servers[1]))
		nodetest.StartNodes(t, n4)
		time.Sleep(10 * time.Second)
		if _, err := c.Move(t, 2, n1, n4); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if kept := n1.Node().Store().Quarantined(); !slices.Contains(kept, diverged) {
			t.Fatalf("n1 keeps %v", kept)
		}
		if err := c.Rebuild(t, 2, n1, diverged.Replica); err != nil {
			t.Fatal(err)
		}
		wantHealthy(t, c, true)
	})
}

func TestBackgroundVerificationReportsAMismatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Configure: func(i int, c *config.Config) {
			nodetest.WithAdmin(i, c)
			c.VerifyInterval = 20 * time.Second
		}})
		cordonN1(t, c, 90*time.Second) // so that the replica can become the leader
		damaged, key := c.Servers[2], []byte("planted")
		nodetest.StopNodes(t, damaged)
		if err := damaged.EditState(func(db *pebble.DB) error {
			return db.Set(state.DataKey(nil, shardmap.SlotOf(key), key), []byte("x"), pebble.NoSync)
		}); err != nil {
			t.Fatal(err)
		}
		nodetest.StartNodes(t, damaged)
		time.Sleep(time.Minute)
		wantEvent(t, c, "inconsistent", 2)
		next := c.Servers[3-c.Leader(shardmap.SystemShard).Index] // n2 or n3
		c.LeadBy(t, shardmap.SystemShard, next)                   // the result survives a failover
		wantHealthy(t, c, false)
		if series, _ := c.Scrape(t, next.Index); series["ringfort_verify_shards_inconsistent"] != 1 || series["ringfort_verify_oldest_age_seconds"] <= 0 {
			t.Errorf("metrics: %v inconsistent, age %v", series["ringfort_verify_shards_inconsistent"], series["ringfort_verify_oldest_age_seconds"])
		}

		c.LeadBy(t, 2, damaged)
		if err := c.Rebuild(t, 2, c.Servers[1], nodetest.ReplicaID(t, c.Servers[1], 2)); !errors.Is(err, kverr.Conflict) {
			t.Errorf("rebuilding from a leader that differs from the majority: %v", err)
		}
		if err := c.Rebuild(t, 2, damaged, nodetest.ReplicaID(t, damaged, 2)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		wantEvent(t, c, "consistent", 2)
		wantHealthy(t, c, true)
	})
}

func TestTheLeaderOfTheSystemShardCanBeRebuilt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
		leader := c.Leader(shardmap.SystemShard)
		old := nodetest.ReplicaID(t, leader, shardmap.SystemShard)
		if err := c.Rebuild(t, shardmap.SystemShard, leader, old); err != nil || nodetest.ReplicaID(t, leader, shardmap.SystemShard) == old {
			t.Fatalf("the replica was not replaced: %v", err)
		}
		time.Sleep(time.Second)
		wantHealthy(t, c, true)
	})
}
