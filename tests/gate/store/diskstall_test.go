package store

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// lastSpoken keeps when each group of a node last sent something by itself.
type lastSpoken struct {
	mu   sync.Mutex
	from shardmap.NodeID
	at   map[uint64]time.Time
}

func listenTo(c *storetest.Cluster, from shardmap.NodeID) *lastSpoken {
	l := &lastSpoken{from: from, at: make(map[uint64]time.Time)}
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Seen = l.note
	return l
}

func (l *lastSpoken) note(from, _ shardmap.NodeID, m *peerv1.Message) {
	if from != l.from || m.GetAppend() == nil && m.GetVote() == nil && m.GetPreVote() == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.at[m.GetGroup()] = time.Now()
}

func (l *lastSpoken) last(g *group.Group) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.at[uint64(g.Shard())]
}

// twoShards are led by node 1: one will have a write in flight, one is idle.
func twoShards(t *testing.T) (c *storetest.Cluster, busy, idle *group.Group) {
	c = storetest.NewCluster(t, 3)
	c.Create(storetest.Record(2, shardmap.Arc{From: 0, To: 8000}, 1, 2, 3), storetest.Record(3, shardmap.Arc{From: 8000, To: shardmap.Slots}, 1, 2, 3))
	busy, idle = c.Leader(2), c.Leader(3)
	if storetest.StoreOf(busy) != storetest.StoreOf(idle) {
		t.Fatal("the test needs one node to lead both shards")
	}
	storetest.MustPut(t, busy, storetest.KeyOf(busy), "acknowledged")
	storetest.MustPut(t, idle, storetest.KeyOf(idle), "acknowledged")
	time.Sleep(time.Second)
	return c, busy, idle
}

// awaitDeath waits for Fatal and returns what it was told.
func awaitDeath(n *storetest.Node) error {
	select {
	case err := <-n.Died:
		return err
	case <-time.After(time.Minute):
		n.Cluster.T.Errorf("node %s lives", n.ID.Short())
		return nil
	}
}

// endsByItself awaits the end of a node whose disk has hung since start, in the log (shard
// 0) or in a shard's state, and starts it again.
func endsByItself(n *storetest.Node, start time.Time, shard shardmap.ShardID) {
	n.Cluster.T.Helper()
	err := awaitDeath(n)
	within(n.Cluster.T, "the end", time.Since(start), 15*time.Second, 16*time.Second)
	var hung *raftstore.HungDiskError
	if !errors.As(err, &hung) || hung.Shard != shard {
		n.Cluster.T.Errorf("Fatal was told %v; want a hang of shard %d", err, shard)
	}
	n.Crash()
	n.MayDie = false
	n.Start()
}

// within asserts a duration of virtual time.
func within(t *testing.T, what string, took, least, most time.Duration) {
	t.Helper()
	t.Logf("%s: %v", what, took)
	if took < least || took > most {
		t.Errorf("%s took %v; want %v to %v", what, took, least, most)
	}
}

// D1: a leader whose log sync hangs gives up all its shards in time, and its
// process ends; nothing acknowledged is lost.
func TestD1_ALeaderWhoseLogHangsGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, busy, idle := twoShards(t)
		self := busy.Node()
		n := c.Nodes[self]
		n.MayDie = true
		spoken := listenTo(c, self)

		start := time.Now()
		n.Sync.Begin()
		doubtful := storetest.Propose(busy, storetest.KeyOf(busy), "in flight")
		if err := <-doubtful; kverr.KindOf(err) != kverr.OutcomeUnknown {
			t.Errorf("the write in flight: %v; want outcome unknown", err)
		}
		within(t, "the answer to the write in flight", time.Since(start), 2*time.Second, 2650*time.Millisecond)
		if _, err := storetest.Put(busy, storetest.KeyOf(busy), "late"); !errors.Is(err, kverr.NotLeader) {
			t.Errorf("a write to the muted leader: %v; want not leader", err)
		}
		if _, err := storetest.Get(busy, storetest.KeyOf(busy)); !errors.Is(err, kverr.NotLeader) {
			t.Errorf("a read from the muted leader: %v; want not leader", err)
		}
		if h, ok := busy.Leader(); ok {
			t.Errorf("the muted leader names %s as the leader", h.Node.Short())
		}
		time.Sleep(2 * raftstore.TickEvery)
		if busy.Role().Leadership() != nil {
			t.Error("raft has not noticed, and a new leadership began")
		}

		for _, g := range []*group.Group{idle, busy} {
			next := c.Leader(g.Shard(), self)
			within(t, fmt.Sprintf("shard %d led elsewhere", g.Shard()), time.Since(start), 2*time.Second, 6*time.Second)
			within(t, fmt.Sprintf("shard %d heard last", g.Shard()), spoken.last(g).Sub(start), 1900*time.Millisecond, 2200*time.Millisecond)
			if v, err := storetest.Get(next, storetest.KeyOf(next)); err != nil || string(v.Data) != "acknowledged" && string(v.Data) != "in flight" {
				t.Errorf("shard %d: %q, %v; the acknowledged write is lost", g.Shard(), v.Data, err)
			}
			storetest.MustPut(t, next, storetest.KeyOf(next), "by the successor")
		}

		endsByItself(n, start, 0)
		storetest.MustPut(t, c.Leader(2), storetest.KeyOf(busy), "after")
	})
}

// D1: idle shards have nothing that could hang but the probe, and are handed over
// without waiting for an election timeout.
func TestD1_AnIdleNodeNoticesByItsProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, busy, idle := twoShards(t)
		self := busy.Node()
		start := time.Now()
		c.Nodes[self].Sync.Begin()
		for _, g := range []*group.Group{busy, idle} { // both are idle here
			next := c.Leader(g.Shard(), self)
			within(t, fmt.Sprintf("shard %d led elsewhere", g.Shard()), time.Since(start), 2*time.Second, 3500*time.Millisecond)
			storetest.MustGet(t, next, storetest.KeyOf(next), "acknowledged")
		}
	})
}

// leadsAgain hands the leadership back to a replica whose disk had hung.
func leadsAgain(t *testing.T, c *storetest.Cluster, g *group.Group) {
	t.Helper()
	if err := c.Leader(2).TransferLeadership(context.Background(), g.Node()); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
	if now := c.Leader(2); now != g {
		t.Fatalf("node %s leads, not the one whose disk had hung", now.Node().Short())
	}
}

// D1: a hang that ends before DiskExitTimeout costs the leadership at most.
func TestD1_AShortHangOfTheLogEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, busy, _ := twoShards(t)
		self := busy.Node()
		n := c.Nodes[self]
		n.Sync.Begin()
		<-storetest.Propose(busy, storetest.KeyOf(busy), "in flight")
		next := c.Leader(2, self)
		version := storetest.MustPut(t, next, storetest.KeyOf(next), "by the successor")
		time.Sleep(2 * time.Second)
		n.Sync.End()
		time.Sleep(3 * time.Second)
		if busy.Health().Muted() {
			t.Error("the replica is still muted")
		}
		leadsAgain(t, c, busy)
		storetest.MustGet(t, busy, storetest.KeyOf(busy), "by the successor")
		if v := storetest.MustPut(t, busy, storetest.KeyOf(busy), "again"); v <= version {
			t.Errorf("version %d after %d", v, version)
		}
	})
}

// D1: a shard of one replica has nobody to give way to; it serves again.
func TestD1_ALonelyLeaderResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		n := c.Nodes[storetest.NodeID(1)]
		n.Sync.Begin()
		if err := <-storetest.Propose(g, "a", "2"); kverr.KindOf(err) != kverr.OutcomeUnknown {
			t.Errorf("the write in flight: %v", err)
		}
		time.Sleep(3 * time.Second)
		n.Sync.End()
		start := time.Now()
		c.Leader(2)
		within(t, "ready again", time.Since(start), 0, 3*time.Second)
		// The leader never stepped down, so nothing orders a read after the unacknowledged write.
		synctest.Wait()
		storetest.MustGet(t, g, "a", "2") // it was in the log
		storetest.MustPut(t, g, "a", "3")
	})
}

// D1: the same with a state machine that hangs: the log is fine, and no sync is
// pending.
func TestD1_ALeaderWhoseApplyHangsGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, busy, idle := twoShards(t)
		self := busy.Node()
		n := c.Nodes[self]
		n.MayDie = true
		spoken := listenTo(c, self)
		start := time.Now()
		n.Apply.Begin()
		doubtful := storetest.Propose(busy, storetest.KeyOf(busy), "in flight")
		if err := <-doubtful; kverr.KindOf(err) != kverr.OutcomeUnknown {
			t.Errorf("the write in flight: %v; want outcome unknown", err)
		}
		next := c.Leader(2, self)
		within(t, "led elsewhere", time.Since(start), 2*time.Second, 6*time.Second)
		within(t, "heard last", spoken.last(busy).Sub(start), 1900*time.Millisecond, 2300*time.Millisecond)
		storetest.MustGet(t, next, storetest.KeyOf(next), "in flight") // it was committed
		if !idle.Status().Ready {
			t.Error("the shard that had nothing to apply was disturbed")
		}
		endsByItself(n, start, 2)
		storetest.MustPut(t, c.Leader(2), storetest.KeyOf(busy), "after")
	})
}

func TestD1_AShortHangOfApplyEndsByItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, busy, _ := twoShards(t)
		self := busy.Node()
		n := c.Nodes[self]
		n.Apply.Begin()
		<-storetest.Propose(busy, storetest.KeyOf(busy), "in flight")
		storetest.MustPut(t, c.Leader(2, self), storetest.KeyOf(busy), "1")
		time.Sleep(2 * time.Second)
		n.Apply.End()
		time.Sleep(3 * time.Second)
		leadsAgain(t, c, busy)
		storetest.MustGet(t, busy, storetest.KeyOf(busy), "1")
		storetest.MustPut(t, busy, storetest.KeyOf(busy), "2")
	})
}

// D1: a follower that hangs disturbs nobody, is no candidate, and ends too.
func TestD1_AHungFollowerDisturbsNobody(t *testing.T) {
	for _, what := range []string{"log", "apply"} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, busy, _ := twoShards(t)
				var n *storetest.Node
				for id := range c.Nodes {
					if id != busy.Node() {
						n = c.Nodes[id]
					}
				}
				n.MayDie = true
				spoken := listenTo(c, n.ID)
				term := busy.Status().Term
				if what == "log" {
					n.Sync.Begin()
				} else {
					n.Apply.Begin()
				}
				start := time.Now()
				for i := range 100 {
					sent := time.Now()
					storetest.MustPut(t, busy, storetest.KeyOf(busy), fmt.Sprint("v", i))
					if took := time.Since(sent); took > 200*time.Millisecond {
						t.Errorf("a write beside the hung follower took %v", took)
					}
					time.Sleep(100 * time.Millisecond)
				}
				if st := busy.Status(); !st.Ready || st.Term != term {
					t.Errorf("leader's state is %+v; want it undisturbed in term %d", st, term)
				}
				_ = awaitDeath(n)
				within(t, "the end", time.Since(start), 15*time.Second, 16*time.Second)
				if at := spoken.last(busy); !at.IsZero() {
					t.Errorf("the hung follower campaigned at %v", at.Sub(start))
				}
			})
		})
	}
}

// D1, upstream #614: a node with a bad disk must not be elected again and again.
func TestD1_AHungReplicaIsNoCandidate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, busy, _ := twoShards(t)
		self := busy.Node()
		n := c.Nodes[self]
		n.Apply.Begin()
		<-storetest.Propose(busy, storetest.KeyOf(busy), "in flight")
		next := c.Leader(2, self)
		spoken := listenTo(c, self)
		if err := next.TransferLeadership(context.Background(), self); err == nil {
			t.Error("the leadership went to the replica whose disk hangs")
		}
		// The two that are left after this cannot do without its vote, which its log
		// can keep; lead it must not.
		c.Isolate(next.Node(), true)
		third := c.Leader(2, next.Node())
		if third == busy {
			t.Error("the replica whose disk hangs was elected")
		}
		storetest.MustPut(t, third, storetest.KeyOf(third), "after")
		if at := spoken.last(busy); !at.IsZero() {
			t.Error("the hung replica asked for votes")
		}
	})
}

// D1: a state machine that moves on, ever further behind, serves nobody either.
func TestD1_ALeaderWhoseApplyFallsBehindGivesWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		var slow atomic.Bool
		n.Tune = func(o *raftstore.Options) {
			o.EntriesInFlight = 16
			o.Hooks.BeforeApply = func(shardmap.ShardID) {
				if slow.Load() {
					time.Sleep(1500 * time.Millisecond) // never long enough to be stuck
				}
			}
		}
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		slow.Store(true)
		start := time.Now()
		for i := range 8 {
			storetest.Propose(g, fmt.Sprint("k", i), "v")
			time.Sleep(20 * time.Millisecond)
		}
		c.Leader(2, storetest.NodeID(1))
		within(t, "led elsewhere", time.Since(start), 2*time.Second, 6*time.Second)
		slow.Store(false)
		time.Sleep(15 * time.Second)
		storetest.MustGet(t, c.Leader(2), "k7", "v")
	})
}

// What the state machine never sees must not look unapplied: a leader that cannot
// confirm its term has a committed no-op and nothing after it.
func TestD1_ALeaderThatIsNotReadyIsNotBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Leader(2)
		c.Agree(2) // nobody votes for a replica that has less than they have
		c.Mu.Lock()
		c.Mute = true
		c.Mu.Unlock()
		for _, n := range c.Nodes {
			g, _ := n.Store.Group(2)
			if n.ID == storetest.NodeID(2) {
				g.Role().Transport().Campaign()
			}
		}
		time.Sleep(20 * time.Second)
		g, _ := c.Nodes[storetest.NodeID(2)].Store.Group(2)
		if st := g.Status(); st.State != "leader" || st.Ready || st.Applied >= st.Commit {
			t.Fatalf("status %+v proves nothing", st)
		}
		for _, n := range c.Nodes {
			if n.Store.Disk().Stalls > 0 {
				t.Errorf("node %s takes the no-op for an entry that is not applied", n.ID.Short())
			}
		}
		c.Mu.Lock()
		c.Mute = false
		c.Mu.Unlock()
		storetest.MustPut(t, c.Leader(2), "a", "1")
	})
}

// What the state machine never sees must not look unapplied: no-ops begin terms.
func TestD1_NoOpsAreNoLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		for range 3 {
			g := c.Leader(2)
			to := storetest.NodeID(1)
			if g.Node() == to {
				to = storetest.NodeID(2)
			}
			if err := g.TransferLeadership(context.Background(), to); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Second) // Fatal would fail the test
			if storetest.StoreOf(c.Leader(2)).Disk().Stalls > 0 {
				t.Fatal("an idle shard looks hung")
			}
		}
	})
}
