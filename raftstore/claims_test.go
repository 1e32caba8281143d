package raftstore

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/logstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// A log has the votes of one replica. Beside a record that names another, neither runs.
func TestAForeignLogIsNotRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n, rec := c.nodes[nodeID(1)], record(2, wholeRing, 1)
		batch := n.store.state.NewBatch()
		err := state.Create(batch, rec, initialIndex, initialTerm, raft.EncodeConfiguration(configurationOf(rec)))
		if err = errors.Join(err, batch.Commit(), batch.Close(), n.store.beginLogs([]logstore.InitialLog{initial.log(2, 900)})); err != nil {
			t.Fatal(err)
		}
		n.crash()
		n.start()
		if _, runs := n.store.Group(2); runs || len(n.store.Quarantined()) != 1 {
			t.Errorf("it runs: %t; quarantined: %+v", runs, n.store.Quarantined())
		}
	})
}

// Nothing is written of a new replica while the log of another one is here.
func TestAForeignLogGetsNoRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestCluster(t, 1).nodes[nodeID(1)].store
		if err := s.log.CreateLogs([]logstore.InitialLog{initial.log(2, 900)}); err != nil {
			t.Fatal(err)
		}
		if err := s.Create(t.Context(), []shardmap.Record{record(2, wholeRing, 1)}); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("the creation: %v", err)
		}
		if err := s.Unowned(); err != nil {
			t.Error(err)
		}
	})
}

// cutOffFollower isolates a node that does not lead the shard.
func (c *testCluster) cutOffFollower(shard shardmap.ShardID) *testNode {
	n := c.nodes[nodeID(3)]
	if c.leader(shard).store == n.store {
		n = c.nodes[nodeID(2)]
	}
	c.isolate(n.id, true)
	return n
}

// A node that has a split still before it gets the new shard by that, and in no other way: the
// split would write over it.
func TestSlotsAreKeptForALateSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		late := c.cutOffFollower(2)
		c.split(2, 3, half)
		mustPut(t, c.leader(3), keyIn(upper), "1")
		child := c.leader(3).Record()
		member, _ := child.On(late.id)
		if err := late.store.CreateBlank(t.Context(), child, member.ID); kverr.KindOf(err) != kverr.Conflict {
			t.Fatalf("created within the slots of the replica that is to be split: %v", err)
		}
		c.isolate(late.id, false)
		c.agree(3)
	})
}

// missMerge has shard 2 take in shard 3 while a node is cut off, which will need a snapshot.
func (c *testCluster) missMerge() (away *testNode) {
	c.t.Helper()
	s := state.Merge{Step: state.MergeFreeze, Left: c.leader(2).Record(), Right: c.leader(3).Record()}
	if _, err := c.take(s, time.Minute); err != nil {
		c.t.Fatal(err)
	}
	for _, n := range c.nodes {
		if err := n.store.MergeReady(c.t.Context(), s); err != nil {
			c.t.Fatal(err)
		}
	}
	away = c.cutOffFollower(2)
	s.Step = state.MergeCommit
	if _, err := c.take(s, time.Minute); err != nil {
		c.t.Fatal(err)
	}
	fill(c.t, c.leader(2), "after-", 300)
	cutLogs(c, c.leader(2), c.leader(2).Lineage().SplitIndex+1)
	return away
}

// A snapshot of a merged shard has been admitted when the shard is split again, and the new one
// comes to the node first. It stays, also when that snapshot is offered once more.
func TestSlotsAreKeptFromALateSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		tinyLogs(c)
		c.createHalves()
		away := c.missMerge()
		var held atomic.Bool
		goOn := make(chan struct{})
		release := sync.OnceFunc(func() { close(goOn) })
		defer release()
		away.fail.Hook(func(at failpoint.Name) {
			if at == failpoint.IngestMarked && !held.Swap(true) {
				<-goOn
			}
		})
		c.isolate(away.id, false)
		c.await("the snapshot is about to be ingested", time.Minute, held.Load)
		c.isolate(away.id, true) // no later one mends what it does
		g, merged, marker := away.group(2), c.leader(2).Record(), *away.store.log.Info(2).Ingest
		c.split(2, 4, half)
		child := c.leader(4).Record()
		member, _ := child.On(away.id)
		if err := away.store.CreateBlank(t.Context(), child, member.ID); err != nil {
			t.Fatal(err)
		}
		release()
		time.Sleep(time.Second)
		if arc := g.Record().Arc; arc != lower {
			t.Fatalf("shard 2 has %s here, and shard 4 %s", arc, child.Arc)
		}
		_, err := away.store.admitSnapshot(transport.SnapshotOffer{Group: 2, To: g.replica, Index: marker.Index, IndexTerm: marker.Term,
			Configuration: configurationOf(merged), Arc: merged.Arc, ArcEpoch: merged.ArcEpoch})
		time.Sleep(time.Second)
		if _, runs := away.store.Group(4); !runs || kverr.KindOf(err) != kverr.Conflict {
			t.Fatalf("offered again: %v; shard 4 runs: %t", err, runs)
		}
		c.isolate(away.id, false)
		c.agree(2)
		c.agree(4)
	})
}
