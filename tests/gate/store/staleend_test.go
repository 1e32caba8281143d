package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// withStaleEnd makes a shard one of whose followers, which is cut off, has 2,000 entries of a
// deposed leader above the last one that counts, a change of members at their end. It
// returns the follower, and the index and term of that last one.
func withStaleEnd(c *storetest.Cluster) (n *storetest.Node, last, term uint64) {
	c.T.Helper()
	storetest.TinyLogs(c)
	c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
	storetest.MustPut(c.T, c.Leader(2, storetest.NodeID(3)), "a", "1")
	c.Agree(2)
	n = c.Nodes[storetest.NodeID(3)]
	c.Isolate(n.ID, true)
	g := n.Group(2)
	last, term = g.Role().Raft().LastIndex(), g.Role().Raft().CurrentTerm()
	never := transport.ConfigurationOf(g.Record())
	never.Servers = append(never.Servers, raft.Server{ID: transport.ServerID("x", 999), Address: "x", Suffrage: raft.Nonvoter})
	var stale []*raft.Log
	for i := range uint64(2000) {
		stale = append(stale, &raft.Log{Index: last + 1 + i, Term: term, Type: raft.LogNoop})
	}
	end := stale[len(stale)-1]
	end.Type, end.Data = raft.LogConfiguration, raft.EncodeConfiguration(never)
	if err := g.Log().StoreLogs(stale); err != nil {
		c.T.Fatal(err)
	}
	n.Crash()
	n.Start()
	return n, last, term
}

// oneKeepsItsLog has node 1 lead in a later term, and node 2 keep its log.
func oneKeepsItsLog(c *storetest.Cluster, behind *storetest.Node, term uint64) (leader *group.Group, keeps *storetest.Node) {
	c.T.Helper()
	keeps = c.Nodes[storetest.NodeID(2)]
	keeps.Crash()
	keeps.Tune = nil
	keeps.Start()
	for {
		leader = c.Leader(2, behind.ID)
		if storetest.StoreOf(leader) == c.Nodes[storetest.NodeID(1)].Store && leader.Status().Term > term {
			return leader, keeps
		}
		_ = leader.TransferLeadership(c.T.Context(), "") // it may be too early
		time.Sleep(time.Second)
	}
}

// Entries of a deposed leader, a change of members that was never committed among them, lie
// above the snapshot that a follower needs. They go before it comes, so that no later start
// takes them for valid.
func TestAStaleEndIsDroppedBeforeASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		n, last, term := withStaleEnd(c)
		leader := c.Leader(2, n.ID)
		for leader.Status().Term <= term { // what it writes must be of a later term
			if err := leader.TransferLeadership(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			leader = c.Leader(2, n.ID)
		}
		storetest.Fill(t, leader, "k", 300)
		storetest.CutLogs(c, leader, last+100)
		cut := n.CutPowerAt(failpoint.IngestCleaned, 100, 1)
		c.Isolate(n.ID, false)
		c.Await("the snapshot is there", time.Minute, cut.Happened)
		c.Isolate(n.ID, true)
		cut.Restart() // raft has had no entry since that would have replaced the end
		conf := n.Group(2).Role().Raft().GetConfiguration()
		if err := conf.Error(); err != nil || len(conf.Configuration().Servers) != 3 {
			t.Fatalf("%+v, %v", conf.Configuration(), err)
		}
		c.Isolate(n.ID, false)
		c.Agree(2)
	})
}

// A stale end is to be dropped, and until the replica can be stopped for that another
// leader replaces it by entries that are committed: those have to stay.
func TestAStaleEndThatWasReplacedStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		n, last, term := withStaleEnd(c)
		leader, keeps := oneKeepsItsLog(c, n, term)
		storetest.Fill(t, leader, "k", 300)
		storetest.CutLogs(c, leader, last+100)
		n.Store.TestHooks().Lifecycle() <- struct{}{} // a removal or a restart of another shard waits for the disk
		c.Isolate(n.ID, false)
		time.Sleep(3 * time.Second)
		if err := leader.TransferLeadership(t.Context(), keeps.ID); err != nil {
			t.Fatal(err)
		}
		leader = keeps.Group(2)
		c.Await("it leads", time.Minute, func() bool { return leader.Status().Ready })
		c.Await("the follower has all of it", time.Minute, func() bool { return n.Group(2).Status().Applied == leader.Status().Applied })
		c.Isolate(storetest.NodeID(1), true) // from here on the majority is the follower and its leader
		storetest.MustPut(t, leader, "acknowledged", "1")
		<-n.Store.TestHooks().Lifecycle()
		time.Sleep(10 * time.Second)
		if q := n.Store.Quarantined(); len(q) > 0 {
			t.Errorf("a sound replica lost its log, and is in quarantine: %+v", q)
		}
	})
}

// The same where the follower has not applied those entries yet: nobody notices, it votes
// with the shorter log, and a write that was acknowledged is lost.
func TestAStaleEndThatWasReplacedKeepsItsWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		n, last, term := withStaleEnd(c)
		hold := c.Holdable(n) // its apply loop
		leader, keeps := oneKeepsItsLog(c, n, term)
		storetest.Fill(t, leader, "k", 300)
		storetest.CutLogs(c, leader, last+100)
		release := hold()
		n.Store.TestHooks().Lifecycle() <- struct{}{} // a removal or a restart of another shard waits for the disk
		c.Isolate(n.ID, false)
		time.Sleep(3 * time.Second)
		if err := leader.TransferLeadership(t.Context(), keeps.ID); err != nil {
			t.Fatal(err)
		}
		leader = keeps.Group(2)
		c.Await("it leads", time.Minute, func() bool { return leader.Status().Ready })
		c.Await("the follower has the whole log", time.Minute, func() bool { return n.Group(2).Role().Raft().LastIndex() == leader.Role().Raft().LastIndex() })
		time.Sleep(3 * time.Second)
		c.Isolate(storetest.NodeID(1), true) // from here on the majority is the follower and its leader
		storetest.MustPut(t, leader, "acknowledged", "1")
		c.Isolate(keeps.ID, true) // and its leader is gone
		<-n.Store.TestHooks().Lifecycle()
		time.Sleep(100 * time.Millisecond)
		release()
		time.Sleep(10 * time.Second)
		if q := n.Store.Quarantined(); len(q) > 0 {
			t.Fatalf("quarantined: %+v", q)
		}
		c.Isolate(storetest.NodeID(1), false)
		time.Sleep(10 * time.Second)
		storetest.MustGet(t, c.Leader(2, keeps.ID), "acknowledged", "1")
	})
}
