package store

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/group/grouptest"
	"github.com/ringfort/ringfort/raftstore/group/watchdog"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// A leader whose raft refuses everything because of a transfer that never ended
// (upstream #696) tells nobody: the refusal is in a future.
func TestLive_696_AStuckTransferIsResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		storetest.StickTransferFlag(t, g.Role().Raft())
		time.Sleep(time.Minute)
		if n := c.Restarts(); n != 0 {
			t.Errorf("%d restarts of a shard that nobody writes to", n)
		}
		start := time.Now()
		done := storetest.ProposeOne(g, "a")
		if err := <-done; kverr.KindOf(err) != kverr.OutcomeUnknown {
			t.Errorf("the write that raft refused: %v", err)
		}
		c.Writable(2, 5*time.Second)
		if took := time.Since(start); took > 5*time.Second {
			t.Errorf("writes were taken again after %v", took)
		}
		n := c.Nodes[g.Node()].Store
		if k := n.Counters(); k.StuckTransfers != 1 || k.GroupRestarts != 1 || k.CommitStalls != 0 {
			t.Errorf("counted: %+v", k)
		}
	})
}

// The flag outlives the leadership in which it was set.
func TestLive_696_ALaterLeaderWithAStuckFlagIsRestarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		next := c.Nodes[storetest.NodeID(3)].Group(2)
		storetest.StickTransferFlag(t, next.Role().Raft())
		if err := g.TransferLeadership(context.Background(), storetest.NodeID(3)); err != nil {
			t.Fatal(err)
		}
		c.Writable(2, 6*time.Second)
		if k := c.Nodes[storetest.NodeID(3)].Store.Counters(); k.StuckTransfers != 1 || k.GroupRestarts != 1 {
			t.Errorf("counted: %+v", k)
		}
	})
}

// isLogAppend tells what raft's replicator sends from heartbeats.
func isLogAppend(m *peerv1.Message) bool { return m.GetAppend().GetPrevIndex() > 0 }

// A leader that keeps its leadership by heartbeats and gets nothing committed.
func TestLive_ALeaderWithoutCommitsGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		self := g.Node()
		storetest.MustPut(t, g, "a", "1")
		c.Lose(func(from, _ shardmap.NodeID, m *peerv1.Message) bool { return from == self && isLogAppend(m) })
		start := time.Now()
		storetest.ProposeOne(g, "a")
		c.Await("another leads", 12*time.Second, func() bool {
			next := c.Ready(2)
			return next != nil && next.Node() != self
		})
		t.Logf("after %v", time.Since(start))
		if k := c.Nodes[self].Store.Counters(); k.CommitStalls != 1 {
			t.Errorf("counted: %+v", k)
		}
		c.Writable(2, time.Second)
		c.Agree(2)
	})
}

// A follower that answers heartbeats and gets no entries, because of something on
// its own side: it restarts itself.
func TestLive_AFollowerThatStaysBehindRestartsItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		behind := c.Nodes[storetest.NodeID(3)].Store
		c.Lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool {
			return to == storetest.NodeID(3) && isLogAppend(m) && behind.Counters().GroupRestarts == 0
		})
		storetest.MustPut(t, g, "a", "1")
		start := time.Now()
		c.Agree(2)
		if took := time.Since(start); took < watchdog.InterruptAfter || took > 18*time.Second {
			t.Errorf("it caught up after %v", took)
		}
		if k := storetest.StoreOf(g).Counters(); k.StuckFollowers != 1 || k.GroupRestarts != 0 {
			t.Errorf("the leader counted: %+v", k)
		}
		if k := behind.Counters(); k.LaggingReplicas != 1 || k.GroupRestarts != 1 {
			t.Errorf("the follower counted: %+v", k)
		}
		if g != c.Leader(2) {
			t.Error("the shard changed its leader for it")
		}
	})
}

// The same because of something on the leader's side: it lets another lead, one
// that has the log.
func TestLive_ALeaderThatCannotReachAFollowersLogHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		self := g.Node()
		c.Lose(func(from, to shardmap.NodeID, m *peerv1.Message) bool {
			return from == self && to == storetest.NodeID(3) && isLogAppend(m)
		})
		storetest.MustPut(t, g, "a", "1")
		start := time.Now()
		c.Agree(2)
		t.Logf("after %v", time.Since(start))
		if next := c.Leader(2); next.Node() != storetest.NodeID(2) {
			t.Errorf("node %s leads", next.Node())
		}
		if took := time.Since(start); took > 30*time.Second {
			t.Errorf("it caught up after %v", took)
		}
		if k := storetest.StoreOf(g).Counters(); k.StuckFollowers != 2 || k.GroupRestarts != 0 {
			t.Errorf("the leader counted: %+v", k)
		}
	})
}

// A follower that can be reached by nobody's appends costs the shard a transfer
// now and then, ever less often.
func TestWatchdog_ARemedyThatDoesNotHelpIsRepeatedEverLessOften(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		c.Lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool {
			return to == storetest.NodeID(3) && isLogAppend(m)
		})
		storetest.MustPut(t, g, "a", "1")
		lag := func(k raftstore.Counters) uint64 { return k.LaggingReplicas }
		stuck := func(k raftstore.Counters) uint64 { return k.StuckFollowers }
		for _, within := range []struct {
			d                  time.Duration
			restarts, remedies uint64 // at most
		}{{5 * time.Minute, 3, 14}, {30 * time.Minute, 6, 30}} {
			time.Sleep(within.d)
			if l, w := c.Total(lag), c.Total(stuck); l == 0 || l > within.restarts || w == 0 || w > within.remedies {
				t.Errorf("after %v more: %d restarts of the follower, %d remedies by its leaders", within.d, l, w)
			}
			storetest.MustPut(t, c.Leader(2), "a", "2") // the shard works all the while
		}
		c.Lose(nil)
		c.Agree(2)
	})
}

// What is merely slow, idle, cut off or without a quorum is none of the watchdogs'
// business.
func TestWatchdog_LeavesTheRestAlone(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for what, trouble := range map[string]func(c *storetest.Cluster){
		"nothing":           func(*storetest.Cluster) {},
		"follower cut off":  func(c *storetest.Cluster) { c.Isolate(storetest.NodeID(3), true) },
		"follower down":     func(c *storetest.Cluster) { c.Nodes[storetest.NodeID(3)].Stop() },
		"no quorum":         func(c *storetest.Cluster) { c.Isolate(storetest.NodeID(2), true); c.Isolate(storetest.NodeID(3), true) },
		"leader cut off":    func(c *storetest.Cluster) { c.Isolate(storetest.NodeID(1), true) },
		"long way":          func(c *storetest.Cluster) { c.SlowDown(100 * time.Millisecond) },
		"appends take long": func(c *storetest.Cluster) { c.SlowDown(150 * time.Millisecond) },
		"answers to it lost": func(c *storetest.Cluster) {
			c.Lose(func(_, to shardmap.NodeID, _ *peerv1.Message) bool { return to == storetest.NodeID(1) })
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 3)
				c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
				c.Leader(2)
				trouble(c)
				for range 300 {
					time.Sleep(time.Second)
					if g := c.Ready(2); g != nil {
						storetest.ProposeOne(g, "a")
					}
				}
				if n := c.Restarts(); n != 0 {
					t.Errorf("%d restarts", n)
				}
				acted := c.Total(func(k raftstore.Counters) uint64 {
					return k.StuckTransfers + k.CommitStalls + k.StuckFollowers + k.LaggingReplicas
				})
				if acted != 0 {
					t.Errorf("%d remedies", acted)
				}
			})
		})
	}
}

// tickFor has a watchdog of its own look at a store whose own one is off.
func tickFor(w *watchdog.Watchdog, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(w.Every()) {
		w.Tick(time.Now())
	}
}

func TestWatchdog_WaitsWhileTheDiskIsSlowOrTimeHasJumped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		for _, n := range c.Nodes {
			n.Stop()
			n.Listen()
			n.Tune = func(o *raftstore.Options) { o.Hooks.NoWatchdog = true }
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.StickTransferFlag(t, g.Role().Raft())
		storetest.ProposeOne(g, "a")
		time.Sleep(time.Minute)
		if c.Restarts() != 0 {
			t.Fatal("somebody else restarted it; the test shows nothing")
		}
		w := storetest.StoreOf(g).Watchdog()
		pending := time.Duration(0)
		w.SetPendingSync(func() time.Duration { return pending })
		tickFor(w, time.Second)
		pending = 1200 * time.Millisecond
		tickFor(w, time.Minute)
		pending = 0
		if tickFor(w, time.Second); c.Restarts() != 0 {
			t.Fatal("it acted during, or at once after, a minute of a slow disk")
		}
		for range 60 { // a process that is stopped again and again
			time.Sleep(2 * time.Second)
			w.Tick(time.Now())
		}
		if tickFor(w, time.Second); c.Restarts() != 0 {
			t.Fatal("it acted for a time in which it did not look")
		}
		if tickFor(w, 2*time.Second); c.Restarts() != 1 {
			t.Error("it never acts")
		}
		w.Wait()
	})
}

func TestWatchdog_LooksAtABoundedNumberATick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		n.Listen()
		n.Tune = func(o *raftstore.Options) { o.Hooks.NoWatchdog = true }
		n.Start()
		const shards = watchdog.WatchedPerTick + 20
		records := make([]shardmap.Record, 0, shards)
		for i := range shards {
			arc := shardmap.Arc{From: shardmap.Slot(i), To: shardmap.Slot(i + 1)}
			records = append(records, storetest.Record(shardmap.ShardID(2+i), arc, 1))
		}
		c.Create(records...)
		w := n.Store.Watchdog()
		for _, want := range []int{watchdog.WatchedPerTick, shards, shards} {
			w.Tick(time.Now())
			if w.Checked() != want {
				t.Errorf("%d of %d replicas were looked at, expected %d", w.Checked(), shards, want)
			}
			time.Sleep(w.Every())
		}
	})
}

func TestWatchdog_ForgetsARemovedFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		c.Lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool {
			return to == storetest.NodeID(3) && isLogAppend(m)
		})
		storetest.MustPut(t, g, "a", "1")
		time.Sleep(watchdog.InterruptAfter / 2)
		behind, _ := g.Record().On(storetest.NodeID(3))
		c.Change(2, group.MemberChange{Remove: behind.ID})
		time.Sleep(2 * watchdog.StepDownAfter)
		if n := storetest.StoreOf(g).Counters().StuckFollowers; n != 0 {
			t.Errorf("the leader counted %d stuck followers", n)
		}
	})
}

// A follower without disk space stands still for as long as that lasts. Nobody may
// take it for stuck: a restart would help nothing and cost the shard its leader.
func TestWatchdog_AFollowerWithoutSpaceIsLeftAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "0")
		var room atomic.Bool
		full := c.Nodes[storetest.NodeID(3)]
		full.Network.OnEntries(func(uint64, int) bool { return room.Load() })
		for i := range 180 {
			storetest.MustPut(t, g, "a", fmt.Sprint(i))
			time.Sleep(time.Second)
		}
		if full.Group(2).Status().Applied >= g.Status().Applied {
			t.Fatal("the follower has kept up; the scenario proves nothing")
		}
		if n := c.Restarts(); n != 0 {
			t.Errorf("%d restarts of groups for want of disk space", n)
		}
		if now := c.Leader(2); now != g {
			t.Error("the leader has changed")
		}
		room.Store(true)
		start := time.Now()
		c.Agree(2)
		if took := time.Since(start); took > 3*time.Second {
			t.Errorf("with room again it took %v to catch up", took)
		}
	})
}

// Without disk space on a majority nothing is committed. A leader that gave up for
// that would leave nobody to read from.
func TestWatchdog_ALeaderWhoseFollowersHaveNoSpaceStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "0")
		var room atomic.Bool
		for _, n := range c.Nodes {
			n.Network.OnEntries(func(uint64, int) bool { return room.Load() })
		}
		stuck := storetest.ProposeOne(g, "b")
		for range 90 {
			time.Sleep(time.Second)
			if g.Role().Leadership() == nil || c.Restarts() != 0 {
				t.Fatal("the leader gave up")
			}
			storetest.MustGet(t, g, "a", "0")
		}
		room.Store(true)
		c.Writable(2, 5*time.Second)
		if err := <-stuck; err != nil && kverr.KindOf(err) != kverr.OutcomeUnknown {
			t.Errorf("the write that waited for space: %v", err)
		}
		c.Agree(2)
	})
}

// Nor does one that answers and gets no entries, for which a voter's leader would hand over.
func TestALearnerWithoutEntriesCostsNoLeadership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 4)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g, n := c.Leader(2), c.Nodes[storetest.NodeID(4)]
		if err := n.Store.CreateBlank(t.Context(), g.Record(), 900); err != nil {
			t.Fatal(err)
		}
		c.Change(2, group.MemberChange{Learn: shardmap.Replica{ID: 900, Node: n.ID}})
		c.Agree(2)
		c.Lose(func(_, to shardmap.NodeID, m *peerv1.Message) bool { return to == n.ID && isLogAppend(m) })
		term := g.Status().Term
		storetest.MustPut(t, g, "a", "1")
		time.Sleep(3 * watchdog.StepDownAfter)
		if storetest.StoreOf(g).Counters().StuckFollowers == 0 {
			t.Error("the watchdog has not seen it")
		}
		if st := g.Status(); !st.Ready || st.Term != term {
			t.Errorf("the leader of term %d is %s in term %d", term, st.State, st.Term)
		}
	})
}

func TestWatchdog_AsksForARestartOnlyWhenAWriteIsStuck(t *testing.T) {
	grouptest.Run(t, func(t *testing.T, r *grouptest.Replica) {
		var restarts atomic.Int32
		w := watchdog.New(r.Engine(), watchdog.Options{
			Groups: r.Groups, Network: r.Env.Network, Election: r.Env.Roles.Election, Logger: grouptest.Logger,
			Restart: func(*group.Group, string, func() error) error { restarts.Add(1); return nil },
		})
		defer w.Wait()
		storetest.StickTransferFlag(t, r.Role().Raft())
		if tickFor(w, 10*time.Second); restarts.Load() != 0 {
			t.Fatal("an idle leader was restarted")
		}
		r.Submit("a", "1")
		if tickFor(w, 2*time.Second); restarts.Load() != 1 || w.Stats().StuckTransfers != 1 {
			t.Errorf("got %d restarts and %+v, want one for a stuck transfer", restarts.Load(), w.Stats())
		}
	})
}
