package repair

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/setaside"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// startWithMismatch returns a cluster that has found n3's replica of shard 3 to differ.
func startWithMismatch(t *testing.T) *nodetest.Cluster {
	c := startVerifying(t)
	causeMismatch(t, c)
	return c
}

// startWithRunningMismatch is like startWithMismatch, but n3's replica is not quarantined.
func startWithRunningMismatch(t *testing.T) *nodetest.Cluster {
	c := startVerifying(t)
	cordonN1(t, c, time.Minute)
	causeMismatch(t, c)
	return c
}

// cordonN1 keeps a replica that differs running, because the quorum may need it at any time.
func cordonN1(t *testing.T, c *nodetest.Cluster, length time.Duration) {
	conn := c.Conn(c.Leader(shardmap.SystemShard).Index)
	defer conn.Close()
	request := &adminv1.CordonNodeRequest{Node: string(c.Servers[0].Node().Self().ID), DurationUs: uint64(length.Microseconds())}
	if _, err := adminv1.NewMaintenanceClient(conn).CordonNode(t.Context(), request); err != nil {
		t.Fatal(err)
	}
}

func startVerifying(t *testing.T) *nodetest.Cluster {
	return nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 2, Configure: func(_ int, c *config.Config) {
		c.VerifyInterval, c.RepairAfter = 10*time.Second, 20*time.Second
	}})
}

func causeMismatch(t *testing.T, c *nodetest.Cluster) {
	damaged, key, value := c.Servers[2], []byte(c.KeyOf(3)), state.Value{Version: 1, Data: []byte("x")}
	nodetest.StopNodes(t, damaged)
	if err := damaged.EditState(func(db *pebble.DB) error {
		return db.Set(state.DataKey(nil, shardmap.SlotOf(key), key), value.AppendTo(nil), pebble.NoSync)
	}); err != nil {
		t.Fatal(err)
	}
	nodetest.StartNodes(t, damaged)
	time.Sleep(25 * time.Second)
	wantEvent(t, c, "inconsistent", 3)
}

func TestRC7_ARebuildKeepsAReplicaThatDiffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startWithRunningMismatch(t)
		differing := c.Servers[2]
		old := nodetest.ReplicaID(t, differing, 3)
		if err := c.Rebuild(t, 3, differing, old); err != nil {
			t.Fatal(err)
		}
		key := []byte(c.KeyOf(3))
		err := differing.Node().Store().Archive().Read(old, func(_ setaside.Replica, data statedb.Reader) error {
			_, found, err := data.Get(state.DataKey(nil, shardmap.SlotOf(key), key))
			if !found {
				t.Error("the set-aside replica lacks the key that only it had")
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}

func TestChangesThatWouldHideAMismatchAreRefused(t *testing.T) {
	for name, change := range map[string]func(*testing.T, *nodetest.Cluster) error{
		"replication factor": func(t *testing.T, c *nodetest.Cluster) error { return c.SetFactor(t, 1) },
		"merge": func(t *testing.T, c *nodetest.Cluster) error {
			_, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: 2})
			return err
		},
		"split": func(t *testing.T, c *nodetest.Cluster) error {
			_, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 3, At: shardmap.Slots - 1})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startWithMismatch(t)
				if err := change(t, c); !errors.Is(err, kverr.Conflict) {
					t.Errorf("got %v, want a conflict", err)
				}
				time.Sleep(2 * time.Second)
				wantHealthy(t, c, false)
				if err := c.Rebuild(t, 3, c.Servers[2], memberOn(c.Servers[2], 3)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(25 * time.Second)
				if err := change(t, c); err != nil {
					t.Errorf("after the rebuild: %v", err)
				}
			})
		})
	}
}

// One more copy of the damaged replica would be a majority, and the status would then advise
// deleting the last intact one.
func TestRepairDoesNotCopyFromALeaderThatDiffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startWithRunningMismatch(t)
		damaged := c.Servers[2]
		c.JoinNode(t, damaged)
		c.LeadBy(t, 3, damaged)
		nodetest.LoseNodes(c.Servers[0])
		c.AwaitReplicas(t, 3)
		time.Sleep(25 * time.Second)
		for _, s := range c.Client(t, 1).Status().GetShards() {
			if suspects := s.GetDivergence().GetSuspectNodes(); s.GetRecord().GetShard() == 3 && (len(suspects) != 1 || suspects[0] != string(damaged.Node().Self().ID)) {
				t.Errorf("the suspects are %v, want %s", suspects, damaged.Node().Self().ID)
			}
		}
	})
}

// memberOn returns the ID of a node's replica, which may be quarantined.
func memberOn(s *nodetest.Server, shard shardmap.ShardID) shardmap.ReplicaID {
	record, _ := s.Node().Map().Shard(shard)
	member, _ := record.On(s.Node().Self().ID)
	return member.ID
}
