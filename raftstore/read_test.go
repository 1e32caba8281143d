package raftstore

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// answer is what a Read came to.
type answer struct {
	values  []replica.Value
	version uint64
	served  replica.ServedBy
	age     time.Duration
	err     error
}

// ask reads one key at a level and returns where the answer will come.
func ask(g *Group, spec replica.ReadSpec, key string, limit time.Duration) <-chan answer {
	ch := make(chan answer, 1)
	r := &replica.Read{ReadSpec: spec, Keys: [][]byte{[]byte(key)}, Deadline: time.Now().Add(limit)}
	r.Done = func(v []replica.Value, version uint64, err error) { ch <- answer{v, version, r.Served, r.Age, err} }
	g.Get(r)
	return ch
}

func mustAsk(t *testing.T, g *Group, spec replica.ReadSpec, key, want string, by replica.ServedBy) answer {
	t.Helper()
	a := <-ask(g, spec, key, 5*time.Second)
	if a.err != nil || string(a.values[0].Data) != want || a.served != by {
		t.Fatalf("read %+v: %q, served %d, %v; want %q, served %d", spec, valuesOf(a), a.served, a.err, want, by)
	}
	return a
}

func valuesOf(a answer) string {
	if len(a.values) == 0 {
		return "nothing"
	}
	return string(a.values[0].Data)
}

// follower is a replica of the shard that does not lead.
func (c *testCluster) follower(shard shardmap.ShardID) *Group {
	c.t.Helper()
	leader := c.leader(shard)
	for _, n := range c.nodes {
		if g, ok := n.store.Group(shard); ok && g != leader {
			return g
		}
	}
	c.t.Fatal("no follower")
	return nil
}

// holdable makes a node whose apply loop can be held.
func (c *testCluster) holdable(n *testNode) (hold func() (release func())) {
	var gate atomic.Pointer[chan struct{}]
	n.stop()
	n.opts = func(o *Options) {
		o.BeforeApply = func(shardmap.ShardID) {
			if ch := gate.Load(); ch != nil {
				<-*ch
			}
		}
	}
	n.listen()
	n.start()
	return func() func() {
		ch := make(chan struct{})
		gate.Store(&ch)
		return func() {
			gate.Store(nil)
			close(ch)
		}
	}
}

func TestLevelsOfALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		v := mustPut(t, g, "a", "1")
		mustAsk(t, g, replica.ReadSpec{}, "a", "1", replica.ByLeader)
		mustAsk(t, g, replica.ReadSpec{AnyReplica: true}, "a", "1", replica.ByLeader)
		mustAsk(t, g, replica.ReadSpec{Level: replica.Any}, "a", "1", replica.ByReplica)
		if a := mustAsk(t, g, replica.ReadSpec{Level: replica.Session, MinVersion: v}, "a", "1", replica.ByReplica); a.version != v {
			t.Errorf("the session read is at %d; the shard is at %d", a.version, v)
		}
		// A version that was never given out is asked for, and told by the answer's.
		if a := mustAsk(t, g, replica.ReadSpec{Level: replica.Session, MinVersion: v + 1<<30}, "a", "1", replica.ByLeader); a.version != v {
			t.Errorf("a session read of a version never given out is at %d", a.version)
		}
		time.Sleep(time.Second)
		mustAsk(t, g, replica.ReadSpec{Level: replica.BoundedStale, MaxAge: 100 * time.Millisecond}, "a", "1", replica.ByLeader)
		mustAsk(t, g, replica.ReadSpec{Level: replica.BoundedStale, MaxAge: 100 * time.Millisecond}, "a", "1", replica.ByReplica)
		time.Sleep(101 * time.Millisecond)
		mustAsk(t, g, replica.ReadSpec{Level: replica.BoundedStale, MaxAge: 100 * time.Millisecond}, "a", "1", replica.ByLeader)

		for _, bad := range []replica.ReadSpec{{Level: replica.Any + 1}, {Level: replica.BoundedStale, MaxAge: -1}} {
			if a := <-ask(g, bad, "a", time.Second); kverr.KindOf(a.err) != kverr.Invalid {
				t.Errorf("read %+v: %v", bad, a.err)
			}
		}
	})
}

func TestAnyShowsWhatIsAppliedHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		mustPut(t, g, "a", "1")
		c.agree(2)
		f := c.follower(2)
		c.isolate(f.store.opts.Self, true)
		mustPut(t, c.leader(2), "a", "2")
		mustAsk(t, f, replica.ReadSpec{Level: replica.Any}, "a", "1", replica.ByReplica)
		time.Sleep(5 * time.Second) // it has lost its leader by now
		mustAsk(t, f, replica.ReadSpec{Level: replica.Any}, "a", "1", replica.ByReplica)
	})
}

// A session read waits for the apply loop, and is answered by it: no poll, no clock.
func TestASessionReadWaitsForItsVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		hold := c.holdable(c.nodes[nodeID(2)])
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		if g.store.opts.Self == nodeID(2) {
			t.Fatal("the test needs node 2 to follow")
		}
		mustPut(t, g, "a", "1")
		c.agree(2)
		f, _ := c.nodes[nodeID(2)].store.Group(2)
		for i := range 10 {
			release := hold()
			v := mustPut(t, g, "a", fmt.Sprint("x", i))
			c.await("the follower hears of the commit", time.Second, func() bool { return f.raft.CommitIndex() == g.raft.CommitIndex() })
			read := ask(f, replica.ReadSpec{Level: replica.Session, MinVersion: v}, "a", time.Second)
			synctest.Wait()
			select {
			case a := <-read:
				t.Fatalf("a session read at %d was answered %q at %d, %v while its version was not applied", v, valuesOf(a), a.version, a.err)
			default:
			}
			time.Sleep(10 * time.Millisecond)
			start := time.Now()
			release()
			a := <-read
			if a.err != nil || a.version < v || string(a.values[0].Data) != fmt.Sprint("x", i) || a.served != replica.ByReplica {
				t.Fatalf("session read at %d: %q at %d, served %d, %v", v, valuesOf(a), a.version, a.served, a.err)
			}
			if took := time.Since(start); took > 0 {
				t.Errorf("it was answered %v after its version was applied", took)
			}
		}
		synctest.Wait() // an answered read leaves the account a moment later
		if n := f.Status().QueuedReads; n != 0 {
			t.Errorf("%d keys of reads are left over", n)
		}
	})
}

// What waits when the group closes, or when its time is over, is answered once.
func TestWaitingSessionReadsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		hold := c.holdable(c.nodes[nodeID(2)])
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		mustPut(t, g, "a", "1")
		c.agree(2)
		f, _ := c.nodes[nodeID(2)].store.Group(2)
		release := hold()
		defer release()
		v := mustPut(t, g, "a", "2")
		a := <-ask(f, replica.ReadSpec{Level: replica.Session, MinVersion: v}, "a", 5*time.Millisecond)
		if kverr.KindOf(a.err) != kverr.Deadline && kverr.KindOf(a.err) != kverr.NotLeader {
			t.Errorf("a session read past its time: %v", a.err)
		}
		read := ask(f, replica.ReadSpec{Level: replica.Session, MinVersion: v}, "a", time.Minute)
		f.reads.close(kverr.New(kverr.Closed, "closed"))
		if a := <-read; kverr.KindOf(a.err) != kverr.Closed {
			t.Errorf("a session read of a closed group: %v", a.err)
		}
		time.Sleep(time.Second) // its timer finds nothing to do
		if a := <-ask(f, replica.ReadSpec{Level: replica.Any}, "a", time.Second); kverr.KindOf(a.err) != kverr.Closed {
			t.Errorf("a read of a closed group: %v", a.err)
		}
	})
}

// R4: an index may be used for an age only from before its round began; and a
// leader that is not ready does not know what was acknowledged.
func TestR4_AgesAreThoseOfTheRoundsBeginning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		mustPut(t, g, "a", "1")
		time.Sleep(time.Second)
		c.slowDown(40 * time.Millisecond)
		asked := g.store.opts.Clock.Boot()
		mustAsk(t, g, replica.ReadSpec{}, "a", "1", replica.ByLeader)
		if took := g.store.opts.Clock.Boot() - asked; took < 80*time.Millisecond {
			t.Fatalf("the round took %v; the test needs a slow one", took)
		}
		if known := g.readIndex.Load(); known == nil || known.at != asked {
			t.Fatalf("the index is known as of %+v; its round began at %v", known, asked)
		}
		c.slowDown(0)
		// 50 ms would do if the answer's arrival counted.
		mustAsk(t, g, replica.ReadSpec{Level: replica.BoundedStale, MaxAge: 50 * time.Millisecond}, "a", "1", replica.ByLeader)

		known := *g.readIndex.Load()
		g.noteReadIndex(known.at-1, known.index+7)
		if *g.readIndex.Load() != known {
			t.Error("an older index replaced a newer one")
		}
	})
}

// R4: an answer says how old the index is that it is known by, so that others can tell
// whether it would do for them.
func TestR4_AnswersSayHowOldTheyAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		mustPut(t, g, "a", "1")
		c.agree(2)
		c.known(2)
		f := c.follower(2)
		aged := func(g *Group, spec replica.ReadSpec, by replica.ServedBy, want time.Duration) {
			t.Helper()
			if a := mustAsk(t, g, spec, "a", "1", by); a.age != want {
				t.Errorf("%+v, served %d: the answer is %v old; want %v", spec, by, a.age, want)
			}
		}
		stale := replica.ReadSpec{Level: replica.BoundedStale, MaxAge: time.Minute}
		for _, r := range []struct {
			group *Group
			spec  replica.ReadSpec
			by    replica.ServedBy
		}{{g, replica.ReadSpec{}, replica.ByLeader}, {f, fromAny, replica.ByFollower}} {
			r.group.readIndex.Store(nil)
			aged(r.group, replica.ReadSpec{Level: replica.Any}, replica.ByReplica, replica.AgeUnknown)
			c.slowDown(20 * time.Millisecond)
			began := time.Now()
			aged(r.group, r.spec, r.by, 0)
			c.slowDown(0)
			time.Sleep(time.Second)
			since := time.Since(began)
			if since < time.Second+40*time.Millisecond {
				t.Fatalf("only %v passed; the test needs a slow answer", since)
			}
			aged(r.group, stale, replica.ByReplica, since)
			aged(r.group, replica.ReadSpec{Level: replica.Any}, replica.ByReplica, since)
			aged(r.group, replica.ReadSpec{Level: replica.Session}, replica.ByReplica, since)
			// What is not applied here yet says nothing of what is.
			r.group.noteReadIndex(r.group.store.opts.Clock.Boot(), r.group.applied.Load().index+1)
			aged(r.group, replica.ReadSpec{Level: replica.Any}, replica.ByReplica, replica.AgeUnknown)
		}
	})
}

// P9: a read of many large values brings no more of them than it may, and says which.
func TestP9_AReadBringsNoMoreThanItMay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.create(record(2, wholeRing, 1))
		g := c.leader(2)
		keys := [][]byte{[]byte("a"), []byte("none"), []byte("b"), []byte("c"), []byte("small")}
		for _, k := range []string{"a", "b", "c"} {
			mustPut(t, g, k, strings.Repeat("v", 1000))
		}
		mustPut(t, g, "small", "v")
		for most, want := range map[int]string{0: "1000 0 1000 1000 1", 1: "1000 0 omitted omitted omitted", 2001: "1000 0 1000 omitted 1"} {
			got := make(chan string, 1)
			g.Get(&replica.Read{Keys: keys, MaxBytes: most, Deadline: time.Now().Add(time.Second), Done: func(values []replica.Value, _ uint64, err error) {
				var sizes []string
				for _, v := range values {
					if v.Omitted && v.Found && v.Version > 0 && v.Data == nil {
						sizes = append(sizes, "omitted")
					} else {
						sizes = append(sizes, fmt.Sprint(len(v.Data)))
					}
				}
				if err != nil {
					t.Error(err)
				}
				got <- strings.Join(sizes, " ")
			}})
			if sizes := <-got; sizes != want {
				t.Errorf("at most %d bytes: %s, want %s", most, sizes, want)
			}
		}
	})
}

// P9: a replica that does not get on keeps nothing of the reads that have given up on
// it, however many come.
func TestP9_ReadsThatGaveUpAreNotKept(t *testing.T) {
	b := newReadBacklog(newAccount(100, 0))
	start := time.Unix(1000, 0)
	answered := 0
	for i := range 1000 {
		now := start.Add(time.Duration(i) * time.Millisecond)
		c := &readCall{Read: &replica.Read{Keys: [][]byte{{1}}, Deadline: now.Add(10 * time.Millisecond),
			Done: func([]replica.Value, uint64, error) { answered++ }}}
		if err := b.admit(c); err != nil {
			t.Fatal(err)
		}
		b.awaitApplied(7, []*readCall{c})
		b.expire(now, func() error { return kverr.New(kverr.Unavailable, "it does not get on") })
	}
	if n := len(b.mu.parked); n > 100 || answered < 900 {
		t.Errorf("%d reads are kept, %d are answered", n, answered)
	}
	if calls := b.reached(7, 0); len(calls) < len(b.mu.open) {
		t.Errorf("%d of %d reads go on when it does", len(calls), len(b.mu.open))
	}
}
