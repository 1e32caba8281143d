package groups

import (
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestT1_AWrongClockDoesNotMoveShardTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Nodes[storetest.NodeID(2)].Wall = 24 * time.Hour
		c.Create(storetest.Record(2, storetest.WholeRing, 2, 1, 3)) // the wrong clock's node leads first
		g := c.Leader(2)
		version := storetest.MustPut(t, g, "a", "1")
		now := uint64(time.Now().UnixMicro())
		if version > now+uint64(time.Minute/time.Microsecond) {
			t.Errorf("version %d is a day ahead of %d: one clock decided", version, now)
		}
	})
}

// A new leader hears one right clock, its own, and one that is an hour behind: the
// agreed clock is the wrong one. Time goes on all the same, so that a deadline set now
// does not come early when the third clock is heard again.
func TestT1_TimeGoesOnWhileTheRightClocksAreSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Nodes[storetest.NodeID(3)].Wall = -time.Hour
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		old := c.Leader(2)
		if node := old.Node(); node == storetest.NodeID(3) {
			if err := old.TransferLeadership(t.Context(), storetest.NodeID(1)); err != nil {
				t.Fatal(err)
			}
			old = c.Leader(2, node)
		}
		before := storetest.MustPut(t, old, "a", "1")
		const idle = 5 * time.Minute
		time.Sleep(idle)
		c.Isolate(old.Node(), true)
		after := storetest.MustPut(t, c.Leader(2, old.Node()), "a", "2")
		if passed := time.Duration(after-before) * time.Microsecond; passed < idle {
			t.Errorf("shard time went on by %v in %v", passed, idle)
		}
	})
}

// After a power cut of all nodes a new leader stamps its first entry before it has applied
// its log again. Where the clocks that it hears are behind, shard time must not stand
// still until they have caught up.
func TestT1_TimeGoesOnAfterAPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		time.Sleep(time.Minute)
		before := storetest.MustPut(t, c.Leader(2), "a", "1")
		c.Agree(2)
		for _, n := range c.Nodes {
			n.Crash()
		}
		c.Nodes[storetest.NodeID(3)].Wall = -time.Hour // and the right clock of node 2 stays silent
		c.Nodes[storetest.NodeID(1)].Start()
		c.Nodes[storetest.NodeID(3)].Start()
		storetest.MustPut(t, c.Leader(2), "a", "2")
		const more = 10 * time.Second
		time.Sleep(more)
		after := storetest.MustPut(t, c.Leader(2), "a", "3")
		if passed := time.Duration(after-before) * time.Microsecond; passed < more {
			t.Errorf("shard time went on by %v in %v", passed, more)
		}
	})
}

// The same with a new leader that has just restarted: it does not know how long the
// shard was idle, but the voter with the wrong wall clock does.
func TestT1_AVoterTellsHowLongAShardWasIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Nodes[storetest.NodeID(3)].Wall = -time.Hour
		c.Lose(func(from, _ shardmap.NodeID, m *peerv1.Message) bool { // it votes, and is not elected
			return from == storetest.NodeID(3) && (m.GetVote() != nil || m.GetPreVote() != nil)
		})
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		if g := c.Leader(2); g.Node() != storetest.NodeID(1) {
			if err := g.TransferLeadership(t.Context(), storetest.NodeID(1)); err != nil {
				t.Fatal(err)
			}
		}
		before := storetest.MustPut(t, c.Leader(2, storetest.NodeID(2), storetest.NodeID(3)), "a", "1")
		const idle = 5 * time.Minute
		time.Sleep(idle)
		c.Isolate(storetest.NodeID(1), true)
		c.Nodes[storetest.NodeID(2)].Crash()
		c.Nodes[storetest.NodeID(2)].Start()
		after := storetest.MustPut(t, c.Leader(2, storetest.NodeID(1), storetest.NodeID(3)), "a", "2")
		if passed := time.Duration(after-before) * time.Microsecond; passed < idle {
			t.Errorf("shard time went on by %v in %v", passed, idle)
		}
	})
}

// A voter's monotonic clock runs fast, as one does that is being put right. What it
// gains counts from the last entries, not from the first one: it does not decide how
// far shard time is when leaders change.
func TestT1_AFastClockDoesNotMoveShardTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Nodes[storetest.NodeID(3)].Fast = 20 * time.Millisecond
		c.Lose(func(from, _ shardmap.NodeID, m *peerv1.Message) bool { // it votes, and is not elected
			return from == storetest.NodeID(3) && (m.GetVote() != nil || m.GetPreVote() != nil)
		})
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		old := c.Leader(2)
		start, first := time.Now(), storetest.MustPut(t, old, "a", "1")
		for range 18 {
			time.Sleep(10 * time.Second)
			storetest.MustPut(t, old, "a", "2")
		}
		c.Agree(2) // node 3 cannot be elected, so the other one needs the last write
		c.Isolate(old.Node(), true)
		last := storetest.MustPut(t, c.Leader(2, old.Node()), "a", "3")
		passed, moved := time.Since(start), time.Duration(last-first)*time.Microsecond
		if moved > passed+2*time.Second {
			t.Errorf("shard time went on by %v in %v: one clock decided", moved, passed)
		}
	})
}
