package store

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// writeFor keeps writing, a value every 100 ms, for a time.
func writeFor(t *testing.T, g *group.Group, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		storetest.MustPut(t, g, "steady", "v")
	}
}

// caughtUp waits until a node's replica has what its leader has committed.
func caughtUp(c *storetest.Cluster, id shardmap.NodeID, g *group.Group, limit time.Duration) {
	c.T.Helper()
	c.Await("the follower has all entries", limit, func() bool {
		f, here := c.Nodes[id].Store.Group(g.Shard())
		return here && f.Role().Raft().CommitIndex() >= g.Role().Raft().CommitIndex() && f.Applied().Current().Index == g.Applied().Current().Index
	})
}

// In upstream #611 and #612 a follower that stalled got nothing until its leader
// was restarted: the pipeline to it was stuck. There is no pipeline here, and
// raft's other way of being late is held back (see the next test).
func TestLive_611_AStalledFollowerCatchesUpWithinSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		id := raft.ServerID(transport.ServerID(storetest.NodeID(3), 202))
		if _, err := g.Role().Transport().AppendEntriesPipeline(id, raft.ServerAddress(id)); err != raft.ErrPipelineReplicationNotSupported {
			t.Errorf("raft is offered a pipeline: %v", err)
		}
		for _, stalls := range []func(from, to shardmap.NodeID, m *peerv1.Message) bool{
			func(from, to shardmap.NodeID, _ *peerv1.Message) bool {
				return from == storetest.NodeID(3) || to == storetest.NodeID(3)
			},
			func(from, _ shardmap.NodeID, _ *peerv1.Message) bool { return from == storetest.NodeID(3) }, // it hears, and cannot answer
			func(_, to shardmap.NodeID, m *peerv1.Message) bool { return to == storetest.NodeID(3) },     // it speaks, and cannot hear
		} {
			c.Lose(stalls)
			writeFor(t, g, 30*time.Second)
			c.Lose(nil)
			caughtUp(c, storetest.NodeID(3), g, 2*time.Second)
		}
	})
}

// Raft sleeps up to 10.24 s after appends that fail. A follower that was away for
// a minute, or for ten, must not have to wait for that.
func TestLive_Backoff_AFollowerThatIsBackGetsEntriesAtOnce(t *testing.T) {
	for _, c := range []struct {
		what       string
		leave      func(n *storetest.Node)
		comeBack   func(n *storetest.Node)
		stillThere bool
	}{
		{"cut off", func(n *storetest.Node) { n.Cluster.Isolate(n.ID, true) }, func(n *storetest.Node) { n.Cluster.Isolate(n.ID, false) }, true},
		{"down, refuses connections", func(n *storetest.Node) { n.Stop() }, func(n *storetest.Node) { n.Listen(); n.Start() }, false},
		{"down, takes no connection", func(n *storetest.Node) { n.Crash() }, func(n *storetest.Node) { n.Start() }, false},
	} {
		for _, away := range []time.Duration{20 * time.Second, time.Minute, 10 * time.Minute} {
			t.Run(fmt.Sprint(c.what, " for ", away), func(t *testing.T) {
				if away > time.Minute {
					testtier.Require(t, testtier.Soak)
				}
				synctest.Test(t, func(t *testing.T) {
					cluster := storetest.NewCluster(t, 3)
					cluster.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
					g := cluster.Leader(2)
					n := cluster.Nodes[storetest.NodeID(3)]
					c.leave(n)
					writeFor(t, g, away)
					c.comeBack(n)
					start := time.Now()
					caughtUp(cluster, n.ID, g, 15*time.Second)
					// gRPC itself may be in a pause of up to a second before it dials
					// again.
					if took := time.Since(start); took > 2*time.Second {
						t.Errorf("it had all entries %v after it was back", took)
					}
				})
			})
		}
	}
}

// A node that runs and does not have the replica yet, because it is still opening
// its databases or restarts the replica in place, refuses at once, so raft's sleep
// would grow fastest.
func TestLive_Backoff_AReplicaThatWasMissingGetsEntriesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		n := c.Nodes[storetest.NodeID(3)]
		f := n.Group(2)
		if !n.Store.TestHooks().Unregister(f) {
			t.Fatal("not there")
		}
		if err := n.Store.TestHooks().StopUnregistered(f); err != nil {
			t.Fatal(err)
		}
		writeFor(t, g, time.Minute)
		if err := n.Store.TestHooks().Reopen(f); err != nil {
			t.Fatal(err)
		}
		caughtUp(c, n.ID, g, time.Second)
	})
}

// A leader that was cut off for minutes comes back as a follower: it deposes
// nobody, since its candidacies never got past the pre-vote, and it stops
// speaking for the term it led.
func TestLive_ALeaderCutOffForMinutesComesBackQuietly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		old := c.Leader(2)
		self := old.Node()
		storetest.MustPut(t, old, "a", "1")
		c.Isolate(self, true)
		storetest.ProposeOne(old, "never committed")
		next := c.Leader(2, self)
		writeFor(t, next, 5*time.Minute)
		term := next.Role().Raft().CurrentTerm()
		spoke := 0
		c.Lose(func(from, _ shardmap.NodeID, m *peerv1.Message) bool {
			if from == self && m.GetAppend() != nil {
				spoke++
			}
			return false
		})
		c.Isolate(self, false)
		caughtUp(c, self, next, 2*time.Second)
		writeFor(t, next, 10*time.Second)
		if next.Role().Raft().CurrentTerm() != term || c.Leader(2) != next {
			t.Errorf("its return deposed the leader of term %d; now it is term %d", term, next.Role().Raft().CurrentTerm())
		}
		if spoke > 0 {
			t.Errorf("it sent %d appends and heartbeats of the term in which it led", spoke)
		}
		c.Agree(2)
	})
}

// The same for a leader that was deposed while one follower was away: its
// heartbeats to that follower must end with its leadership, or the follower would
// refuse everybody else its vote.
func TestLive_ADeposedLeaderStopsItsHeartbeatsToAFollowerThatWasAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		old := c.Leader(2)
		self := old.Node()
		c.Isolate(storetest.NodeID(3), true)
		writeFor(t, old, 10*time.Second)
		if err := old.TransferLeadership(t.Context(), storetest.NodeID(2)); err != nil {
			t.Fatal(err)
		}
		next := c.Leader(2, self)
		time.Sleep(time.Second)
		stale := 0
		c.Lose(func(from, _ shardmap.NodeID, m *peerv1.Message) bool {
			if from == self && m.GetAppend() != nil {
				stale++
			}
			return false
		})
		time.Sleep(time.Minute)
		if stale > 0 {
			t.Errorf("%d messages of a leadership that is over were sent", stale)
		}
		c.Lose(nil)
		c.Isolate(storetest.NodeID(3), false)
		caughtUp(c, storetest.NodeID(3), next, 2*time.Second)
	})
}

// Pre-vote had holes in which nobody could be elected (upstream #605, #606): an
// ex-leader is refused because it is still believed to lead, or refuses others.
func TestLive_605_606_ALeaderWithinSecondsAfterOneDroppedOut(t *testing.T) {
	const limit = 5 * time.Second
	t.Run("three nodes, one down, the leader drops out and returns", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := storetest.NewCluster(t, 3)
			c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
			g := c.Leader(2)
			self := g.Node()
			storetest.MustPut(t, g, "a", "1")
			c.Nodes[storetest.NodeID(3)].Stop()
			for _, away := range []time.Duration{300 * time.Millisecond, time.Second, 10 * time.Second, time.Minute} {
				c.Isolate(self, true)
				time.Sleep(away)
				c.Isolate(self, false)
				c.Writable(2, limit)
			}
		})
	})
	t.Run("three nodes, the leader is restarted in place while one is down", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := storetest.NewCluster(t, 3)
			c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
			g := c.Leader(2)
			c.Nodes[storetest.NodeID(3)].Stop()
			if err := storetest.StoreOf(g).Restart(g, "test"); err != nil {
				t.Fatal(err)
			}
			c.Writable(2, limit)
		})
	})
	t.Run("five nodes, one down, the leader dies", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := storetest.NewCluster(t, 5)
			c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3, 4, 5))
			g := c.Leader(2)
			down := storetest.NodeID(5)
			c.Nodes[down].Stop()
			storetest.MustPut(t, g, "a", "1")
			self := g.Node()
			c.Nodes[self].Stop()
			c.Writable(2, limit)
			c.Nodes[down].Listen()
			c.Nodes[down].Start()
			c.Writable(2, limit)
		})
	})
	t.Run("two of three drop out and return together", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := storetest.NewCluster(t, 3)
			c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
			g := c.Leader(2)
			c.Isolate(storetest.NodeID(1), true)
			c.Isolate(storetest.NodeID(2), true)
			storetest.ProposeOne(g, "a")
			time.Sleep(2 * time.Minute)
			c.Isolate(storetest.NodeID(1), false)
			c.Isolate(storetest.NodeID(2), false)
			c.Writable(2, limit)
			c.Agree(2)
		})
	})
}

// A follower whose log reaches beyond a snapshot with entries that never were
// committed got snapshot after snapshot (upstream #697): the install leaves the
// conflicting entries, and the entry before the first append never matches. Rule
// L1's boundary answers for the snapshot's last entry, so the stale rest goes by
// the first append.
func TestLive_697_OneSnapshotIsEnough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		storetest.TinyLogs(c)
		for _, n := range c.Nodes {
			n.Stop()
			n.Listen()
			configure := n.Tune
			n.Tune = func(o *raftstore.Options) { configure(o); o.EntriesInFlight = 1000 }
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		old := c.Leader(2)
		self := old.Node()
		storetest.MustPut(t, old, "a", "1")
		c.Agree(2)
		// Many small entries that only the old leader has…
		c.Isolate(self, true)
		for i := range 500 {
			storetest.ProposeOne(old, fmt.Sprint("stale", i))
			synctest.Wait() // an entry each
		}
		last := old.Role().Raft().LastIndex()
		next := c.Leader(2, self)
		// …and fewer that the others go on with, until their logs are cut.
		for i := 0; ; i++ {
			if first, _ := next.Log().FirstIndex(); first > 20 {
				break
			}
			if i > 300 {
				t.Fatal("the log is never cut")
			}
			storetest.MustPut(t, next, fmt.Sprint("k", i%4), strings.Repeat("x", 1<<10))
			time.Sleep(100 * time.Millisecond) // for the flusher
		}
		if cut := next.Applied().Current().Index; cut >= last {
			t.Fatalf("the stale log ends at %d and a snapshot would be at %d: nothing conflicts", last, cut)
		}
		c.Isolate(self, false)
		caughtUp(c, self, next, 10*time.Second)
		writeFor(t, next, 10*time.Second)
		c.Agree(2)
		sent := uint64(0)
		for _, n := range c.Nodes {
			sent += n.Network.Stats().SnapshotsSent
		}
		if sent == 0 || sent > 2 {
			t.Errorf("%d snapshots were sent; node %s leads, node %s did", sent, c.Leader(2).Node(), next.Node())
		}
		if n := c.Restarts(); n != 0 {
			t.Errorf("%d restarts in place", n)
		}
	})
}
