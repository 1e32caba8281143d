package groups

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

func mustAsk(t *testing.T, g *group.Group, spec replica.ReadSpec, key, want string, by replica.ServedBy) storetest.Answer {
	t.Helper()
	a := <-storetest.Ask(g, spec, key, 5*time.Second)
	if a.Err != nil || string(a.Values[0].Data) != want || a.Served != by {
		t.Fatalf("read %+v: %q, served %d, %v; want %q, served %d", spec, storetest.ValuesOf(a), a.Served, a.Err, want, by)
	}
	return a
}

func TestLevelsOfALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		v := storetest.MustPut(t, g, "a", "1")
		mustAsk(t, g, replica.ReadSpec{}, "a", "1", replica.ByLeader)
		mustAsk(t, g, replica.ReadSpec{AnyReplica: true}, "a", "1", replica.ByLeader)
		mustAsk(t, g, replica.ReadSpec{Level: replica.Any}, "a", "1", replica.ByReplica)
		if a := mustAsk(t, g, replica.ReadSpec{Level: replica.Session, MinVersion: v}, "a", "1", replica.ByReplica); a.Version != v {
			t.Errorf("the session read is at %d; the shard is at %d", a.Version, v)
		}
		// A version that was never given out is asked for, and told by the answer's.
		if a := mustAsk(t, g, replica.ReadSpec{Level: replica.Session, MinVersion: v + 1<<30}, "a", "1", replica.ByLeader); a.Version != v {
			t.Errorf("a session read of a version never given out is at %d", a.Version)
		}
		time.Sleep(time.Second)
		mustAsk(t, g, replica.ReadSpec{Level: replica.BoundedStale, MaxAge: 100 * time.Millisecond}, "a", "1", replica.ByLeader)
		mustAsk(t, g, replica.ReadSpec{Level: replica.BoundedStale, MaxAge: 100 * time.Millisecond}, "a", "1", replica.ByReplica)
		time.Sleep(101 * time.Millisecond)
		mustAsk(t, g, replica.ReadSpec{Level: replica.BoundedStale, MaxAge: 100 * time.Millisecond}, "a", "1", replica.ByLeader)

		for _, bad := range []replica.ReadSpec{{Level: replica.Any + 1}, {Level: replica.BoundedStale, MaxAge: -1}} {
			if a := <-storetest.Ask(g, bad, "a", time.Second); kverr.KindOf(a.Err) != kverr.Invalid {
				t.Errorf("read %+v: %v", bad, a.Err)
			}
		}
	})
}

func TestAnyShowsWhatIsAppliedHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		c.Agree(2)
		f := c.Follower(2)
		c.Isolate(f.Node(), true)
		storetest.MustPut(t, c.Leader(2), "a", "2")
		mustAsk(t, f, replica.ReadSpec{Level: replica.Any}, "a", "1", replica.ByReplica)
		time.Sleep(5 * time.Second) // it has lost its leader by now
		mustAsk(t, f, replica.ReadSpec{Level: replica.Any}, "a", "1", replica.ByReplica)
	})
}

// A session read waits for the apply loop, and is answered by it: no poll, no clock.
func TestASessionReadWaitsForItsVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		hold := c.Holdable(c.Nodes[storetest.NodeID(2)])
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		if g.Node() == storetest.NodeID(2) {
			t.Fatal("the test needs node 2 to follow")
		}
		storetest.MustPut(t, g, "a", "1")
		c.Agree(2)
		f, _ := c.Nodes[storetest.NodeID(2)].Store.Group(2)
		for i := range 10 {
			release := hold()
			v := storetest.MustPut(t, g, "a", fmt.Sprint("x", i))
			c.Await("the follower hears of the commit", time.Second, func() bool { return f.Role().Raft().CommitIndex() == g.Role().Raft().CommitIndex() })
			read := storetest.Ask(f, replica.ReadSpec{Level: replica.Session, MinVersion: v}, "a", time.Second)
			synctest.Wait()
			select {
			case a := <-read:
				t.Fatalf("a session read at %d was answered %q at %d, %v while its version was not applied", v, storetest.ValuesOf(a), a.Version, a.Err)
			default:
			}
			time.Sleep(10 * time.Millisecond)
			start := time.Now()
			release()
			a := <-read
			if a.Err != nil || a.Version < v || string(a.Values[0].Data) != fmt.Sprint("x", i) || a.Served != replica.ByReplica {
				t.Fatalf("session read at %d: %q at %d, served %d, %v", v, storetest.ValuesOf(a), a.Version, a.Served, a.Err)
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
		c := storetest.NewCluster(t, 3)
		hold := c.Holdable(c.Nodes[storetest.NodeID(2)])
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		c.Agree(2)
		f, _ := c.Nodes[storetest.NodeID(2)].Store.Group(2)
		release := hold()
		defer release()
		v := storetest.MustPut(t, g, "a", "2")
		a := <-storetest.Ask(f, replica.ReadSpec{Level: replica.Session, MinVersion: v}, "a", 5*time.Millisecond)
		if kverr.KindOf(a.Err) != kverr.Deadline && kverr.KindOf(a.Err) != kverr.NotLeader {
			t.Errorf("a session read past its time: %v", a.Err)
		}
		read := storetest.Ask(f, replica.ReadSpec{Level: replica.Session, MinVersion: v}, "a", time.Minute)
		f.Reads().Close(kverr.New(kverr.Closed, "closed"))
		if a := <-read; kverr.KindOf(a.Err) != kverr.Closed {
			t.Errorf("a session read of a closed group: %v", a.Err)
		}
		time.Sleep(time.Second) // its timer finds nothing to do
		if a := <-storetest.Ask(f, replica.ReadSpec{Level: replica.Any}, "a", time.Second); kverr.KindOf(a.Err) != kverr.Closed {
			t.Errorf("a read of a closed group: %v", a.Err)
		}
	})
}

// R4: an index may be used for an age only from before its round began; and a
// leader that is not ready does not know what was acknowledged.
func TestR4_AgesAreThoseOfTheRoundsBeginning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		time.Sleep(time.Second)
		c.SlowDown(40 * time.Millisecond)
		asked := storetest.StoreOf(g).Options().Clock.Boot()
		mustAsk(t, g, replica.ReadSpec{}, "a", "1", replica.ByLeader)
		if took := storetest.StoreOf(g).Options().Clock.Boot() - asked; took < 80*time.Millisecond {
			t.Fatalf("the round took %v; the test needs a slow one", took)
		}
		if known := g.Reads().KnownIndex(); known == nil || known.At != asked {
			t.Fatalf("the index is known as of %+v; its round began at %v", known, asked)
		}
		c.SlowDown(0)
		// 50 ms would do if the answer's arrival counted.
		mustAsk(t, g, replica.ReadSpec{Level: replica.BoundedStale, MaxAge: 50 * time.Millisecond}, "a", "1", replica.ByLeader)

		known := *g.Reads().KnownIndex()
		g.Reads().NoteReadIndex(known.At-1, known.Index+7)
		if *g.Reads().KnownIndex() != known {
			t.Error("an older index replaced a newer one")
		}
	})
}

// R4: an answer says how old the index is that it is known by, so that others can tell
// whether it would do for them.
func TestR4_AnswersSayHowOldTheyAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustPut(t, g, "a", "1")
		c.Agree(2)
		c.Known(2)
		f := c.Follower(2)
		aged := func(g *group.Group, spec replica.ReadSpec, by replica.ServedBy, want time.Duration) {
			t.Helper()
			if a := mustAsk(t, g, spec, "a", "1", by); a.Age != want {
				t.Errorf("%+v, served %d: the answer is %v old; want %v", spec, by, a.Age, want)
			}
		}
		stale := replica.ReadSpec{Level: replica.BoundedStale, MaxAge: time.Minute}
		for _, r := range []struct {
			group *group.Group
			spec  replica.ReadSpec
			by    replica.ServedBy
		}{{g, replica.ReadSpec{}, replica.ByLeader}, {f, fromAny, replica.ByFollower}} {
			r.group.Reads().ForgetIndex()
			aged(r.group, replica.ReadSpec{Level: replica.Any}, replica.ByReplica, replica.AgeUnknown)
			c.SlowDown(20 * time.Millisecond)
			began := time.Now()
			aged(r.group, r.spec, r.by, 0)
			c.SlowDown(0)
			time.Sleep(time.Second)
			since := time.Since(began)
			if since < time.Second+40*time.Millisecond {
				t.Fatalf("only %v passed; the test needs a slow answer", since)
			}
			aged(r.group, stale, replica.ByReplica, since)
			aged(r.group, replica.ReadSpec{Level: replica.Any}, replica.ByReplica, since)
			aged(r.group, replica.ReadSpec{Level: replica.Session}, replica.ByReplica, since)
			// What is not applied here yet says nothing of what is.
			r.group.Reads().NoteReadIndex(storetest.StoreOf(r.group).Options().Clock.Boot(), r.group.Applied().Current().Index+1)
			aged(r.group, replica.ReadSpec{Level: replica.Any}, replica.ByReplica, replica.AgeUnknown)
		}
	})
}

// P9: a read of many large values brings no more of them than it may, and says which.
func TestP9_AReadBringsNoMoreThanItMay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		keys := [][]byte{[]byte("a"), []byte("none"), []byte("b"), []byte("c"), []byte("small")}
		for _, k := range []string{"a", "b", "c"} {
			storetest.MustPut(t, g, k, strings.Repeat("v", 1000))
		}
		storetest.MustPut(t, g, "small", "v")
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
