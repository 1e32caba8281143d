package raftstore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// load is clients that write and read one key each through whoever leads, and
// check the answers.
type load struct {
	c       *testCluster
	stop    chan struct{}
	clients sync.WaitGroup

	mu      sync.Mutex
	acked   int
	unknown int
	refused int
}

func startLoad(c *testCluster, shard shardmap.ShardID, clients int) *load {
	l := &load{c: c, stop: make(chan struct{})}
	for i := range clients {
		l.clients.Go(func() { l.client(shard, fmt.Sprint("client", i)) })
	}
	return l
}

// ready is any replica that would take a request now.
func (c *testCluster) ready(shard shardmap.ShardID) *Group {
	for _, n := range c.nodes {
		c.mu.Lock()
		store := n.store
		c.mu.Unlock()
		if store == nil {
			continue
		}
		if g, ok := store.Group(shard); ok && g.Status().Ready {
			return g
		}
	}
	return nil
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
		g := l.c.ready(shard)
		if g == nil {
			continue
		}
		tried++
		r, err := put(g, key, fmt.Sprintf("%08d", tried))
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
			l.c.t.Errorf("put: %v, %v", r.Verdict, err)
		}
		l.mu.Unlock()
		if g = l.c.ready(shard); g == nil {
			continue
		}
		v, err := get(g, key)
		switch kind := kverr.KindOf(err); {
		case err == nil:
			var read int
			_, _ = fmt.Sscanf(string(v.Data), "%d", &read)
			if read < acked || read > tried {
				l.c.t.Errorf("%s: read %d, acknowledged were %d, tried %d", key, read, acked, tried)
			}
		case kind == kverr.NotLeader, kind == kverr.Unavailable, kind == kverr.Closed, kind == kverr.Overloaded:
		default:
			l.c.t.Errorf("get: %v", err)
		}
	}
}

// end stops the clients, each of whom must have had all its answers by then.
func (l *load) end(atLeast int) {
	close(l.stop)
	l.clients.Wait()
	l.c.t.Logf("%d writes acknowledged, %d unknown, %d refused", l.acked, l.unknown, l.refused)
	if l.acked < atLeast {
		l.c.t.Errorf("only %d writes were acknowledged: the test was too quiet", l.acked)
	}
}

func TestRestart_UnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		c.leader(2)
		c.slowDown(4 * time.Millisecond)
		l := startLoad(c, 2, 6)
		restarts := make(map[shardmap.NodeID]uint64)
		for i := range 30 {
			time.Sleep(time.Duration(rand.Int64N(int64(10 * time.Second))))
			g := c.leader(2) // restart the leader more often than the others
			if i%3 == 0 {
				g = c.nodes[nodeID(i/3%3+1)].group(2)
			}
			// Left to luck, some node might have no restart, and no restart meet a write.
			c.await("a write is in flight at the leader", time.Minute, func() bool { return !g.serves() || !g.admission.Writes.Empty() })
			err := g.store.restart(g, fmt.Sprint("test ", i))
			switch {
			case err == nil:
				restarts[g.store.opts.Self]++
				st := c.nodes[g.store.opts.Self].group(2).Status()
				if st.Restarts != restarts[g.store.opts.Self] || st.LastRestart != fmt.Sprint("test ", i) {
					t.Errorf("status after restart %d: %+v", i, st)
				}
			case !errors.Is(err, errRestartedLately):
				t.Fatal(err)
			}
		}
		l.end(500)
		if l.unknown == 0 {
			t.Error("no write was disturbed: the test was too quiet")
		}
		total := uint64(0)
		for _, n := range c.nodes {
			total += n.store.Counters().GroupRestarts
			if got := n.store.Counters().GroupRestarts; got != restarts[n.id] {
				t.Errorf("node %s counts %d restarts, %d were made", n.id, got, restarts[n.id])
			}
		}
		if total < 4 {
			t.Errorf("%d restarts: the test was too quiet", total)
		}
		c.agree(2)
	})
}

// A replica restarted in place replays from what was durable then, though its state is
// newer. What it has yet to replay stays in its log, also when the state is flushed
// meanwhile and the log is long.
func TestRestart_TheLogIsNotCutAheadOfTheReplay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		n := c.nodes[nodeID(3)]
		c.leader(2, n.id)
		for i := range 300 {
			mustPut(t, c.leader(2, n.id), fmt.Sprint("key", i), "v")
		}
		c.agree(2)
		old := n.group(2)
		c.isolate(n.id, true) // nobody tells it what is committed
		if err := n.store.restart(old, "test"); err != nil {
			t.Fatal(err)
		}
		if err := n.store.flush(); err != nil {
			t.Fatal(err)
		}
		for _, g := range []*Group{old, n.group(2)} { // a flusher may know both
			if err := g.truncate(0, 1); err != nil {
				t.Error(err)
			}
		}
		c.isolate(n.id, false)
		mustPut(t, c.leader(2), "after", "v")
		c.agree(2)
		if err := n.group(2).truncate(0, 1); err != nil {
			t.Error(err)
		}
		if first, err := n.group(2).log.FirstIndex(); err != nil || first < 200 {
			t.Errorf("the log begins at %d, %v", first, err)
		}
	})
}

// L6: whatever waits when its group is restarted is answered at once, and says the
// truth. Raft's futures would not tell: some never resolve (upstream #498, #145).
func TestLive_498_EverythingIsAnsweredAtARestartAndAtAStop(t *testing.T) {
	for what, end := range map[string]func(n *testNode, g *Group) error{
		"restart": func(_ *testNode, g *Group) error { return g.store.restart(g, "test") },
		"stop":    func(n *testNode, _ *Group) error { n.stop(); return nil },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTestCluster(t, 3)
				c.create(record(2, wholeRing, 1, 2, 3))
				g := c.leader(2)
				self := c.nodes[g.store.opts.Self]
				c.isolate(self.id, true) // nothing is committed from here on
				synctest.Wait()
				kinds := make(chan kverr.Kind, 200)
				for i := range 100 {
					go func() {
						_, err := put(g, fmt.Sprint("k", i), "v")
						kinds <- kverr.KindOf(err)
					}()
					go func() {
						_, err := get(g, "k0")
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
		c := newTestCluster(t, 3)
		hang := make(chan struct{})
		var hanging sync.Mutex
		blocked := false
		for _, n := range c.nodes {
			n.stop()
			n.listen()
			n.opts = func(o *Options) {
				o.Events.Applied = func(shardmap.ShardID) {
					hanging.Lock()
					hangs := blocked && n.id == nodeID(1)
					hanging.Unlock()
					if hangs {
						<-hang
					}
				}
			}
			n.start()
		}
		system := record(shardmap.SystemShard, shardmap.Arc{From: shardmap.SystemSlot, To: shardmap.SlotEnd}, 1, 2, 3)
		c.create(system, record(2, wholeRing, 1, 2, 3))
		c.leader(2)
		g := c.leader(shardmap.SystemShard)
		if g.store.opts.Self != nodeID(1) {
			t.Fatal("the test needs node 1 to lead")
		}
		hanging.Lock()
		blocked = true
		hanging.Unlock()
		written := make(chan error, 2)
		go func() { _, err := put(g, "a", "1"); written <- err }()
		go func() { _, err := put(g, "b", "1"); written <- err }()
		synctest.Wait()

		restarted := make(chan error, 1)
		go func() { restarted <- g.store.restart(g, "test") }()
		time.Sleep(10 * time.Second)
		select {
		case err := <-restarted:
			t.Fatalf("the restart did not wait for raft: %v", err)
		default:
		}
		if _, here := g.store.Group(shardmap.SystemShard); here {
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
		mustPut(t, c.leader(2), keyIn(wholeRing), "works")
		mustPut(t, c.leader(shardmap.SystemShard), "c", "another leads")
		close(hang)
		if err := <-restarted; err != nil {
			t.Fatal(err)
		}
		c.agree(shardmap.SystemShard)
	})
}

func TestRestart_IsRefusedWithinAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		n := c.nodes[nodeID(3)]
		old := n.group(2)
		if err := n.store.restart(old, "first"); err != nil {
			t.Fatal(err)
		}
		if err := n.store.restart(old, "of one that is gone"); err != nil || n.group(2).Status().Restarts != 1 {
			t.Errorf("restarting a group that does not run: %v, %d restarts", err, n.group(2).Status().Restarts)
		}
		time.Sleep(restartEvery - time.Second)
		if err := n.store.restart(n.group(2), "second"); !errors.Is(err, errRestartedLately) {
			t.Errorf("a second restart within a minute: %v", err)
		}
		time.Sleep(2 * time.Second)
		if err := n.store.restart(n.group(2), "third"); err != nil {
			t.Errorf("a restart after a minute: %v", err)
		}
		if st := n.group(2).Status(); st.Restarts != 2 || st.LastRestart != "third" {
			t.Errorf("status: %+v", st)
		}
	})
}

// While a replica is restarted the store does not have it. Who asks is told that it is coming
// back.
func TestRestart_IsKnownOfWhileItLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		defer c.stop()
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		err := g.store.restartAfter(g, "test", func() error {
			if !g.store.Restarts(2) || g.store.Restarts(3) {
				t.Errorf("shard 2 restarts: %t, shard 3, which is not here: %t", g.store.Restarts(2), g.store.Restarts(3))
			}
			return nil
		})
		if err != nil || g.store.Restarts(2) {
			t.Errorf("afterwards: %t, %v", g.store.Restarts(2), err)
		}
	})
}
