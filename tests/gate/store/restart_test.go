package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// load is clients that write and read one key each through whoever leads, and
// check the answers.
type load struct {
	c       *storetest.Cluster
	stop    chan struct{}
	clients sync.WaitGroup

	mu      sync.Mutex
	acked   int
	unknown int
	refused int
}

func startLoad(c *storetest.Cluster, shard shardmap.ShardID, clients int) *load {
	l := &load{c: c, stop: make(chan struct{})}
	for i := range clients {
		l.clients.Go(func() { l.client(shard, fmt.Sprint("client", i)) })
	}
	return l
}

// client writes rising numbers. What it reads must be the last one that was
// acknowledged, or a later one whose outcome it was not told.
func (l *load) client(shard shardmap.ShardID, key string) {
	acked, tried := 0, 0
	for {
		select {
		case <-l.stop:
			return
		case <-time.After(20 * time.Millisecond):
		}
		g := l.c.Ready(shard)
		if g == nil {
			continue
		}
		tried++
		r, err := storetest.Put(g, key, fmt.Sprintf("%08d", tried))
		l.mu.Lock()
		switch kind := kverr.KindOf(err); {
		case err == nil && r.Verdict == state.Applied:
			l.acked++
			acked = tried
		case kind == kverr.OutcomeUnknown:
			l.unknown++
		case kind == kverr.NotLeader, kind == kverr.Unavailable, kind == kverr.Closed, kind == kverr.Overloaded:
			l.refused++
			tried-- // it says that it was not applied: a later read must not find it
		default:
			l.c.T.Errorf("put: %v, %v", r.Verdict, err)
		}
		l.mu.Unlock()
		if g = l.c.Ready(shard); g == nil {
			continue
		}
		v, err := storetest.Get(g, key)
		switch kind := kverr.KindOf(err); {
		case err == nil:
			var read int
			_, _ = fmt.Sscanf(string(v.Data), "%d", &read)
			if read < acked || read > tried {
				l.c.T.Errorf("%s: read %d, acknowledged were %d, tried %d", key, read, acked, tried)
			}
		case kind == kverr.NotLeader, kind == kverr.Unavailable, kind == kverr.Closed, kind == kverr.Overloaded:
		default:
			l.c.T.Errorf("get: %v", err)
		}
	}
}

// end stops the clients, each of whom must have had all its answers by then.
func (l *load) end(atLeast int) {
	close(l.stop)
	l.clients.Wait()
	l.c.T.Logf("%d writes acknowledged, %d unknown, %d refused", l.acked, l.unknown, l.refused)
	if l.acked < atLeast {
		l.c.T.Errorf("only %d writes were acknowledged: the test was too quiet", l.acked)
	}
}

func TestRestart_UnderLoad(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Leader(2)
		c.SlowDown(4 * time.Millisecond)
		l := startLoad(c, 2, 6)
		restarts := make(map[shardmap.NodeID]uint64)
		for i := range 30 {
			time.Sleep(time.Duration(rand.Int64N(int64(10 * time.Second))))
			g := c.Leader(2) // restart the leader more often than the others
			if i%3 == 0 {
				g = c.Nodes[storetest.NodeID(i/3%3+1)].Group(2)
			}
			// Left to luck, some node might have no restart, and no restart meet a write.
			c.Await("a write is in flight at the leader", time.Minute, func() bool { return !g.Role().Serves() || !g.Admission().Writes.Empty() })
			err := storetest.StoreOf(g).Restart(g, fmt.Sprint("test ", i))
			switch {
			case err == nil:
				restarts[g.Node()]++
				st := c.Nodes[g.Node()].Group(2).Status()
				if st.Restarts != restarts[g.Node()] || st.LastRestart != fmt.Sprint("test ", i) {
					t.Errorf("status after restart %d: %+v", i, st)
				}
			case !errors.Is(err, raftstore.ErrRestartedLately):
				t.Fatal(err)
			}
		}
		l.end(500)
		if l.unknown == 0 {
			t.Error("no write was disturbed: the test was too quiet")
		}
		total := uint64(0)
		for _, n := range c.Nodes {
			total += n.Store.Counters().GroupRestarts
			if got := n.Store.Counters().GroupRestarts; got != restarts[n.ID] {
				t.Errorf("node %s counts %d restarts, %d were made", n.ID, got, restarts[n.ID])
			}
		}
		if total < 4 {
			t.Errorf("%d restarts: the test was too quiet", total)
		}
		c.Agree(2)
	})
}

// A replica restarted in place replays from what was durable then, though its state is
// newer. What it has yet to replay stays in its log, also when the state is flushed
// meanwhile and the log is long.
func TestRestart_TheLogIsNotCutAheadOfTheReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		n := c.Nodes[storetest.NodeID(3)]
		c.Leader(2, n.ID)
		for i := range 300 {
			storetest.MustPut(t, c.Leader(2, n.ID), fmt.Sprint("key", i), "v")
		}
		c.Agree(2)
		old := n.Group(2)
		c.Isolate(n.ID, true) // nobody tells it what is committed
		if err := n.Store.Restart(old, "test"); err != nil {
			t.Fatal(err)
		}
		if err := n.Store.Engine().Flush(); err != nil {
			t.Fatal(err)
		}
		for _, g := range []*group.Group{old, n.Group(2)} { // a flusher may know both
			if err := g.Truncate(0, 1); err != nil {
				t.Error(err)
			}
		}
		c.Isolate(n.ID, false)
		storetest.MustPut(t, c.Leader(2), "after", "v")
		c.Agree(2)
		if err := n.Group(2).Truncate(0, 1); err != nil {
			t.Error(err)
		}
		if first, err := n.Group(2).Log().FirstIndex(); err != nil || first < 200 {
			t.Errorf("the log begins at %d, %v", first, err)
		}
	})
}

// L6: whatever waits when its group is restarted is answered at once, and says the
// truth. Raft's futures would not tell: some never resolve (upstream #498, #145).
func TestLive_498_EverythingIsAnsweredAtARestartAndAtAStop(t *testing.T) {
	for what, end := range map[string]func(n *storetest.Node, g *group.Group) error{
		"restart": func(_ *storetest.Node, g *group.Group) error { return storetest.StoreOf(g).Restart(g, "test") },
		"stop":    func(n *storetest.Node, _ *group.Group) error { n.Stop(); return nil },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 3)
				c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
				g := c.Leader(2)
				self := c.Nodes[g.Node()]
				c.Isolate(self.ID, true) // nothing is committed from here on
				synctest.Wait()
				kinds := make(chan kverr.Kind, 200)
				for i := range 100 {
					go func() {
						_, err := storetest.Put(g, fmt.Sprint("k", i), "v")
						kinds <- kverr.KindOf(err)
					}()
					go func() {
						_, err := storetest.Get(g, "k0")
						kinds <- kverr.KindOf(err)
					}()
				}
				synctest.Wait()
				start := time.Now()
				if err := end(self, g); err != nil {
					t.Fatal(err)
				}
				count := make(map[kverr.Kind]int)
				for range 200 {
					count[<-kinds]++
				}
				if took := time.Since(start); took > 600*time.Millisecond { // deposedGrace
					t.Errorf("the last answer came after %v", took)
				}
				t.Log(count)
				for kind := range count {
					switch kind {
					case kverr.OutcomeUnknown, kverr.NotLeader, kverr.Unavailable, kverr.Closed:
					default:
						t.Errorf("answers of kind %v", kind)
					}
				}
				if count[kverr.OutcomeUnknown] == 0 || count[kverr.OutcomeUnknown] > 100 {
					t.Errorf("%d writes were answered as unknown", count[kverr.OutcomeUnknown])
				}
			})
		})
	}
}

// A restart waits until the old raft has ended: two on one log would each vote.
// Meanwhile the other shards work and callers hear in time.
func TestRestart_WaitsForARaftThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		hang := make(chan struct{})
		var hanging sync.Mutex
		blocked := false
		for _, n := range c.Nodes {
			n.Stop()
			n.Listen()
			n.Tune = func(o *raftstore.Options) {
				o.Events.Applied = func(shardmap.ShardID) {
					hanging.Lock()
					hangs := blocked && n.ID == storetest.NodeID(1)
					hanging.Unlock()
					if hangs {
						<-hang
					}
				}
			}
			n.Start()
		}
		system := storetest.Record(shardmap.SystemShard, shardmap.Arc{From: shardmap.SystemSlot, To: shardmap.SlotEnd}, 1, 2, 3)
		c.Create(system, storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Leader(2)
		g := c.Leader(shardmap.SystemShard)
		if g.Node() != storetest.NodeID(1) {
			t.Fatal("the test needs node 1 to lead")
		}
		hanging.Lock()
		blocked = true
		hanging.Unlock()
		written := make(chan error, 2)
		go func() { _, err := storetest.Put(g, "a", "1"); written <- err }()
		go func() { _, err := storetest.Put(g, "b", "1"); written <- err }()
		synctest.Wait()

		restarted := make(chan error, 1)
		go func() { restarted <- storetest.StoreOf(g).Restart(g, "test") }()
		time.Sleep(10 * time.Second)
		select {
		case err := <-restarted:
			t.Fatalf("the restart did not wait for raft: %v", err)
		default:
		}
		if _, here := storetest.StoreOf(g).Group(shardmap.SystemShard); here {
			t.Error("the store offers a replica that is being restarted")
		}
		for range 2 {
			select {
			case err := <-written:
				if err != nil && kverr.KindOf(err) != kverr.OutcomeUnknown && kverr.KindOf(err) != kverr.NotLeader {
					t.Errorf("a write: %v", err)
				}
			default:
				t.Error("a write waits for a raft that hangs, past its deadline")
			}
		}
		storetest.MustPut(t, c.Leader(2), storetest.KeyIn(storetest.WholeRing), "works")
		storetest.MustPut(t, c.Leader(shardmap.SystemShard), "c", "another leads")
		close(hang)
		if err := <-restarted; err != nil {
			t.Fatal(err)
		}
		c.Agree(shardmap.SystemShard)
	})
}

func TestRestart_IsRefusedWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		n := c.Nodes[storetest.NodeID(3)]
		old := n.Group(2)
		if err := n.Store.Restart(old, "first"); err != nil {
			t.Fatal(err)
		}
		if err := n.Store.Restart(old, "of one that is gone"); err != nil || n.Group(2).Status().Restarts != 1 {
			t.Errorf("restarting a group that does not run: %v, %d restarts", err, n.Group(2).Status().Restarts)
		}
		time.Sleep(raftstore.RestartEvery - time.Second)
		if err := n.Store.Restart(n.Group(2), "second"); !errors.Is(err, raftstore.ErrRestartedLately) {
			t.Errorf("a second restart within a minute: %v", err)
		}
		time.Sleep(2 * time.Second)
		if err := n.Store.Restart(n.Group(2), "third"); err != nil {
			t.Errorf("a restart after a minute: %v", err)
		}
		if st := n.Group(2).Status(); st.Restarts != 2 || st.LastRestart != "third" {
			t.Errorf("status: %+v", st)
		}
	})
}

// While a replica is restarted the store does not have it. Who asks is told that it is coming
// back.
func TestRestart_IsKnownOfWhileItLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		err := storetest.StoreOf(g).TestHooks().RestartAfter(g, "test", func() error {
			if !storetest.StoreOf(g).Restarts(2) || storetest.StoreOf(g).Restarts(3) {
				t.Errorf("shard 2 restarts: %t, shard 3, which is not here: %t", storetest.StoreOf(g).Restarts(2), storetest.StoreOf(g).Restarts(3))
			}
			return nil
		})
		if err != nil || storetest.StoreOf(g).Restarts(2) {
			t.Errorf("afterwards: %t, %v", storetest.StoreOf(g).Restarts(2), err)
		}
	})
}
