package store

import (
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/setaside"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// returnAlone crashes the first node once it has all entries, and restarts it without a quorum, so that
// it cannot apply its logs.
func returnAlone(c *storetest.Cluster) *storetest.Node {
	time.Sleep(200 * time.Millisecond)
	n := c.Nodes[storetest.NodeID(1)]
	c.Isolate(storetest.NodeID(1), true)
	n.Crash()
	n.Start()
	return n
}

// mustSetAside sets aside a replica of the first node.
func mustSetAside(t *testing.T, n *storetest.Node, shard shardmap.ShardID) {
	t.Helper()
	rec := storetest.Record(shard, storetest.WholeRing, 1)
	if err := n.Store.SetAside(t.Context(), rec, rec.Replicas[0].ID, "a test"); err != nil {
		t.Fatal(err)
	}
}

func wantSetAside(t *testing.T, n *storetest.Node, id shardmap.ReplicaID, want map[string]string) {
	t.Helper()
	got := make(map[string]string)
	err := n.Store.Archive().Read(id, func(r setaside.Replica, data statedb.Reader) error {
		if len(r.Warnings) > 0 {
			t.Errorf("warnings: %q", r.Warnings)
		}
		from, to := state.Span(r.Slots)
		return data.Scan(from, to, func(k, v []byte) error {
			_, key, isData := state.ParseDataKey(k)
			if !isData {
				return nil
			}
			value, err := state.DecodeValue(v)
			got[string(key)] = string(value.Data)
			return err
		})
	})
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("replica %d has %v, want %v: %v", id, got, want, err)
	}
}

func TestRC7_ASetAsideReplicaSurvivesACrash(t *testing.T) {
	for _, at := range []failpoint.Name{failpoint.QuarantineNoted, failpoint.RemovalTombstoned, failpoint.RemovalExcised} {
		t.Run(string(at), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 3)
				c.CreateHalves()
				storetest.MustPut(t, c.Leader(2), storetest.KeyIn(storetest.Lower), "only in the log")
				storetest.MustPut(t, c.Leader(3), storetest.KeyIn(storetest.Upper), "of another shard")
				n := returnAlone(c)
				cut := n.CutPowerAt(at, 0, 1)
				mustSetAside(t, n, 2)
				cut.Restart()
				mustSetAside(t, n, 2)
				if left := n.Traces(2, storetest.Lower); left != nil {
					t.Errorf("left in the store: %v", left)
				}
				wantSetAside(t, n, 200, map[string]string{storetest.KeyIn(storetest.Lower): "only in the log"})
			})
		})
	}
}

func TestRC7_ASetAsideReplicaFollowsAMergeInItsLog(t *testing.T) {
	for name, order := range map[string][]shardmap.ShardID{"left first": {2, 3}, "right first": {3, 2}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 3)
				c.CreateHalves()
				storetest.MustPut(t, c.Leader(3), storetest.KeyIn(storetest.Upper), "before")
				c.MergeNow(2, 3)
				storetest.MustPut(t, c.Leader(2), storetest.KeyIn(storetest.Lower), "after")
				n := returnAlone(c)
				if len(n.Store.Groups()) != 2 {
					t.Fatal("the merge was flushed before the crash")
				}
				for _, shard := range order {
					mustSetAside(t, n, shard)
				}
				wantSetAside(t, n, 200, map[string]string{storetest.KeyIn(storetest.Upper): "before", storetest.KeyIn(storetest.Lower): "after"})
			})
		})
	}
}
