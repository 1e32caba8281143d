package store

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// A log has the votes of one replica. Beside a record that names another, neither runs.
func TestAForeignLogIsNotRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n, rec := c.Nodes[storetest.NodeID(1)], storetest.Record(2, storetest.WholeRing, 1)
		batch := n.Store.Engine().State().NewBatch()
		err := state.Create(batch, rec, storage.InitialIndex, storage.InitialTerm, raft.EncodeConfiguration(transport.ConfigurationOf(rec)))
		if err = errors.Join(err, batch.Commit(), batch.Close(), n.Store.Engine().BeginLogs([]logstore.InitialLog{storage.Initial.InitialLog(2, 900)})); err != nil {
			t.Fatal(err)
		}
		n.Crash()
		n.Start()
		if _, runs := n.Store.Group(2); runs || len(n.Store.Quarantined()) != 1 {
			t.Errorf("it runs: %t; quarantined: %+v", runs, n.Store.Quarantined())
		}
	})
}

// Nothing is written of a new replica while the log of another one is here.
func TestAForeignLogGetsNoRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := storetest.NewCluster(t, 1).Nodes[storetest.NodeID(1)].Store
		if err := s.Engine().Log().CreateLogs([]logstore.InitialLog{storage.Initial.InitialLog(2, 900)}); err != nil {
			t.Fatal(err)
		}
		if err := s.Create(t.Context(), []shardmap.Record{storetest.Record(2, storetest.WholeRing, 1)}); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("the creation: %v", err)
		}
		if err := s.Unowned(); err != nil {
			t.Error(err)
		}
	})
}

// cutOffFollower isolates a node that does not lead the shard.
func cutOffFollower(c *storetest.Cluster, shard shardmap.ShardID) *storetest.Node {
	n := c.Nodes[storetest.NodeID(3)]
	if storetest.StoreOf(c.Leader(shard)) == n.Store {
		n = c.Nodes[storetest.NodeID(2)]
	}
	c.Isolate(n.ID, true)
	return n
}

// A node that has a split still before it gets the new shard by that, and in no other way: the
// split would write over it.
func TestSlotsAreKeptForALateSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		late := cutOffFollower(c, 2)
		c.Split(2, 3, storetest.Half)
		storetest.MustPut(t, c.Leader(3), storetest.KeyIn(storetest.Upper), "1")
		child := c.Leader(3).Record()
		member, _ := child.On(late.ID)
		if err := late.Store.CreateBlank(t.Context(), child, member.ID); kverr.KindOf(err) != kverr.Conflict {
			t.Fatalf("created within the slots of the replica that is to be split: %v", err)
		}
		c.Isolate(late.ID, false)
		c.Agree(3)
	})
}

// missMerge has shard 2 take in shard 3 while a node is cut off, which will need a snapshot.
func missMerge(c *storetest.Cluster) (away *storetest.Node) {
	c.T.Helper()
	s := state.Merge{Step: state.MergeFreeze, Left: c.Leader(2).Record(), Right: c.Leader(3).Record()}
	if _, err := c.TakeStep(s, time.Minute); err != nil {
		c.T.Fatal(err)
	}
	for _, n := range c.Nodes {
		if err := n.Store.MergeReady(c.T.Context(), s); err != nil {
			c.T.Fatal(err)
		}
	}
	away = cutOffFollower(c, 2)
	s.Step = state.MergeCommit
	if _, err := c.TakeStep(s, time.Minute); err != nil {
		c.T.Fatal(err)
	}
	storetest.Fill(c.T, c.Leader(2), "after-", 300)
	storetest.CutLogs(c, c.Leader(2), c.Leader(2).Lineage().SplitIndex+1)
	return away
}

// A snapshot of a merged shard has been admitted when the shard is split again, and the new one
// comes to the node first. It stays, also when that snapshot is offered once more.
func TestSlotsAreKeptFromALateSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		storetest.TinyLogs(c)
		c.CreateHalves()
		away := missMerge(c)
		var held atomic.Bool
		goOn := make(chan struct{})
		release := sync.OnceFunc(func() { close(goOn) })
		defer release()
		away.Fail.Hook(func(at failpoint.Name) {
			if at == failpoint.IngestMarked && !held.Swap(true) {
				<-goOn
			}
		})
		c.Isolate(away.ID, false)
		c.Await("the snapshot is about to be ingested", time.Minute, held.Load)
		c.Isolate(away.ID, true) // no later one mends what it does
		g, merged, marker := away.Group(2), c.Leader(2).Record(), *away.Store.Engine().Log().Info(2).Ingest
		c.Split(2, 4, storetest.Half)
		child := c.Leader(4).Record()
		member, _ := child.On(away.ID)
		if err := away.Store.CreateBlank(t.Context(), child, member.ID); err != nil {
			t.Fatal(err)
		}
		release()
		time.Sleep(time.Second)
		if arc := g.Record().Arc; arc != storetest.Lower {
			t.Fatalf("shard 2 has %s here, and shard 4 %s", arc, child.Arc)
		}
		_, err := away.Store.TestHooks().AdmitSnapshot(transport.SnapshotOffer{Group: 2, To: g.Replica(), Index: marker.Index, IndexTerm: marker.Term,
			Configuration: transport.ConfigurationOf(merged), Arc: merged.Arc, ArcEpoch: merged.ArcEpoch})
		time.Sleep(time.Second)
		if _, runs := away.Store.Group(4); !runs || kverr.KindOf(err) != kverr.Conflict {
			t.Fatalf("offered again: %v; shard 4 runs: %t", err, runs)
		}
		c.Isolate(away.ID, false)
		c.Agree(2)
		c.Agree(4)
	})
}
