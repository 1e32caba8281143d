package groups

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group/cleanup"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// A key is there until its time has come and gone a second later, also when its
// leader is new or the whole cluster was down meanwhile.
func TestDueKeysAreSwept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		for _, key := range []string{"a", "b", "c", "d"} {
			if _, err := storetest.Do(g, storetest.PutTTL(key, 5*time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := storetest.Do(g, storetest.PutTTL("late", time.Hour)); err != nil {
			t.Fatal(err)
		}
		storetest.MustPut(t, g, "d", "for ever") // its index entry stays until it is due
		time.Sleep(4*time.Second + 700*time.Millisecond)
		storetest.MustGet(t, g, "a", "v")
		time.Sleep(time.Second + 10*time.Millisecond)
		for _, key := range []string{"a", "b", "c"} {
			if v, err := storetest.Get(g, key); err != nil || v.Found {
				t.Fatalf("%s: %+v, %v", key, v, err)
			}
		}
		storetest.MustGet(t, g, "d", "for ever")
		storetest.MustGet(t, g, "late", "v")
		if n := storetest.CountDeadlines(t, g); n != 1 {
			t.Errorf("%d entries in the index", n)
		}
		if n := storetest.StoreOf(g).Counters().WritesProposed; n != 6+4 {
			t.Errorf("%d operations were proposed, want 6 puts and 4 sweeps", n)
		}
		c.Agree(2)
	})
}

func TestAReplacedClaimCausesNoReadOfTheIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		time.Sleep(time.Second) // the leader has read its index
		entry := storetest.PutTTL("{a}entry", 10*time.Second)
		entry.Condition = state.IfPresent
		for _, op := range []state.Op{storetest.PutTTL("{a}other", 5*time.Second), storetest.PutTTL("{a}entry", 2*time.Second), entry} {
			storetest.MustDo(t, g, op, state.Applied)
		}
		before := g.Engine().State().PointsPassed()
		time.Sleep(4 * time.Second)
		if passed := g.Engine().State().PointsPassed() - before; passed != 0 {
			t.Errorf("the leader has read %d records of the index before any was due", passed)
		}
		for _, want := range []int{1, 0} {
			time.Sleep(4 * time.Second)
			if n := storetest.CountDeadlines(t, g); n != want {
				t.Errorf("%d entries in the index, want %d", n, want)
			}
		}
	})
}

// Many keys that are due at once are gone within the second, too.
func TestManyDueKeysAreSweptInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		const n = 12 * 512 // twelve sweeps
		ops := make([]state.Op, n)
		for i := range ops {
			ops[i] = storetest.PutTTL(fmt.Sprint("k", i), 5*time.Second)
		}
		done := make(chan error, 1)
		g.Propose(&replica.Write{Ops: ops, Deadline: time.Now().Add(time.Minute), Done: func(_ []state.Result, _ uint64, err error) { done <- err }})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if got := storetest.CountDeadlines(t, g); got != n {
			t.Fatalf("%d entries in the index", got)
		}
		time.Sleep(6*time.Second + 5*time.Millisecond)
		if got := storetest.CountDeadlines(t, g); got != 0 {
			t.Errorf("%d of %d keys are there a second after their deadline", got, n)
		}
	})
}

// Who leads after a restart of everybody, or after a failover, knows what is due
// from the index; nobody told it.
func TestDueKeysAreSweptByALaterLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		for i := range 20 {
			if _, err := storetest.Do(c.Leader(2), storetest.PutTTL(fmt.Sprint("k", i), 30*time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range c.Nodes {
			if err := n.Store.Engine().State().Flush(); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range c.Nodes {
			n.Crash()
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		g := c.Leader(2)
		time.Sleep(10 * time.Second)
		storetest.MustGet(t, g, "k7", "v")
		time.Sleep(30*time.Second + 30*time.Millisecond)
		if n := storetest.CountDeadlines(t, g); n != 0 {
			t.Errorf("%d entries in the index", n)
		}
		storetest.MustPut(t, g, "last", "v") // what is swept is applied everywhere before this
		c.Agree(2)
	})
}

// A leader's linearizable read does not wait for its turn to notice that a key is
// due; a read of what is applied shows the key until its expiry is.
func TestALinearizableReadShowsNoDueKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		defer c.Stop()
		c.LeaveSweepsToReads()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		for _, key := range []string{"a", "b"} {
			if _, err := storetest.Do(g, storetest.PutTTL(key, time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second + 7*time.Millisecond)
		if n := storetest.CountDeadlines(t, g); n != 2 {
			t.Fatalf("%d entries in the index: somebody sweeps, and this test shows nothing", n)
		}
		if v, err := storetest.Get(g, "a"); err != nil || v.Found {
			t.Fatalf("%+v, %v", v, err)
		}
		if n := storetest.CountDeadlines(t, g); n != 1 {
			t.Errorf("%d entries in the index", n)
		}
		applied := &replica.Read{ReadSpec: replica.ReadSpec{Level: replica.Any}, Keys: [][]byte{[]byte("b")}, Deadline: time.Now().Add(time.Second)}
		found := make(chan bool, 1)
		applied.Done = func(values []replica.Value, _ uint64, err error) { found <- err == nil && values[0].Found }
		g.Get(applied)
		if !<-found {
			t.Error("a key is gone before its expiry is applied")
		}
	})
}

// A deadline is noted when the index has it. One that is noted earlier goes with the
// slot to whoever sweeps it that moment, who does not find it, and nobody would ever
// look for it again.
func TestADeadlineIsNotedAfterItIsIndexed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		time.Sleep(time.Second) // the leader has read its index
		storetest.StoreOf(g).Options().Hooks.Failpoints.Hook(func(at failpoint.Name) {
			if at == failpoint.ApplyBefore {
				time.Sleep(3 * cleanup.Interval)
			}
		})
		if _, err := storetest.Do(g, storetest.PutTTL("a", time.Millisecond)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if storetest.CountDeadlines(t, g) != 0 {
			t.Error("a key that expired before its batch was committed is never swept")
		}
	})
}

// However many read a key when it comes due, its expiry is proposed once, and all are
// answered: also those that found others due with it, and those with more time than
// who came first.
func TestReadersOfADueKeyShareItsSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		defer c.Stop()
		// No sweep may end in the same instant as a round of reads, which takes as long: a
		// read whose view is older than the sweep's end would propose one more, in vain.
		for _, n := range c.Nodes {
			n.Stop()
			n.Listen()
			n.Tune = func(o *raftstore.Options) {
				o.Hooks.BeforeApply = func(shardmap.ShardID) { time.Sleep(7 * time.Millisecond) }
			}
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		c.LeaveSweepsToReads()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		for _, key := range []string{"a", "b"} {
			if _, err := storetest.Do(g, storetest.PutTTL(key, time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		storetest.MustPut(t, g, "c", "stays")
		time.Sleep(time.Second)
		c.SlowDown(30 * time.Millisecond)
		before := storetest.StoreOf(g).Counters().WritesProposed
		answers := make(chan storetest.Answer, 300)
		read := func(keys ...string) {
			r := &replica.Read{Deadline: time.Now().Add(10 * time.Second)}
			for _, k := range keys {
				r.Keys = append(r.Keys, []byte(k))
			}
			r.Done = func(v []replica.Value, version uint64, err error) { answers <- storetest.Answer{Values: v, Err: err} }
			g.Get(r)
		}
		for range 100 {
			read("a")
			read("c", "b", "a")
			read("a", "a")
			time.Sleep(time.Millisecond)
		}
		for range 300 {
			a := <-answers
			if a.Err != nil {
				t.Fatal(a.Err)
			}
			for i, v := range a.Values {
				if stays := len(a.Values) == 3 && i == 0; v.Found != stays {
					t.Fatalf("key %d of %d: found %t", i, len(a.Values), v.Found)
				}
			}
		}
		if n := storetest.StoreOf(g).Counters().WritesProposed - before; n != 2 {
			t.Errorf("%d sweeps were proposed for two keys", n)
		}
	})
}

// A sweep that waited too long for its turn was proposed for somebody else: who joined
// and has time left tries again.
func TestAReaderWithTimeLeftTriesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		defer c.Stop()
		c.LeaveSweepsToReads()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		if _, err := storetest.Do(g, storetest.PutTTL("a", time.Second)); err != nil {
			t.Fatal(err)
		}
		v, err := storetest.Get(g, "a")
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		sweep := state.Op{Kind: state.OpSweep, Key: []byte("a"), Deadline: v.Expires}
		held, err := g.Writes().Hold(t.Context(), time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		first := make(chan error, 1)
		g.Cleanup().Expire([]state.Op{sweep}, time.Now(), func(err error) { first <- err })
		late := storetest.Ask(g, replica.ReadSpec{}, "a", 10*time.Second)
		time.Sleep(time.Second)
		if len(late) != 0 {
			t.Fatal("it did not wait")
		}
		if err := <-first; kverr.KindOf(err) != kverr.Deadline {
			t.Errorf("the first sweep: %v", err)
		}
		held.Drop()
		if a := <-late; a.Err != nil || a.Values[0].Found {
			t.Errorf("%+v", a)
		}
	})
}

// A key whose sweep was refused, here because its shard is being handed over in that
// moment, is swept by the same leader when nothing comes of that.
func TestARefusedSweepIsMadeAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		if _, err := storetest.Do(g, storetest.PutTTL("a", 5*time.Second)); err != nil {
			t.Fatal(err)
		}
		g.Role().BeginTransfer()
		time.Sleep(7 * time.Second)
		if n := storetest.CountDeadlines(t, g); n != 1 {
			t.Fatalf("%d keys wait for their sweep while none can be proposed", n)
		}
		g.Role().EndTransfer()
		time.Sleep(time.Second)
		if n := storetest.CountDeadlines(t, g); n != 0 {
			t.Errorf("%d keys are there a second after they could be swept", n)
		}
	})
}
