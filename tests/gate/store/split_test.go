package store

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

// Both parts have their keys, take writes of their own only, and go on where the shard was:
// in version and time, and in what they remember of requests. A restart changes nothing.
func TestAShardIsSplit(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		t.Run(fmt.Sprint(nodes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, nodes)
				c.Create(storetest.Record(2, storetest.WholeRing, []int{1, 2, 3}[:nodes]...))
				g := c.Leader(2)
				want := storetest.Fill(t, g, "before-", 100)
				low, high := storetest.KeyIn(storetest.Lower), storetest.KeyIn(storetest.Upper)
				numbered := state.Op{Kind: state.OpAdd, Key: []byte(high + "n"), Delta: 1, Request: state.RequestID{
					Client: state.ClientID{1}, Number: 1, NotAfter: g.Role().ShardNow() + micros(time.Minute)}}
				for !storetest.Upper.Contains(shardmap.SlotOf(numbered.Key)) {
					numbered.Key = append(numbered.Key, 'n')
				}
				first, err := storetest.Do(g, numbered)
				if err != nil || first.Verdict != state.Applied {
					t.Fatal(first, err)
				}
				version := storetest.MustPut(t, g, high, "1")
				c.Split(2, 3, storetest.Half)
				parent, child := c.Leader(2), c.Leader(3)
				if parent.Record().Arc != storetest.Lower || child.Record().Arc != storetest.Upper || child.Record().ArcEpoch != 2 {
					t.Fatalf("%+v, %+v", parent.Record(), child.Record())
				}
				if again, err := storetest.Do(child, numbered); err != nil || !again.Repeated || again.Version != first.Version {
					t.Errorf("a repeated request: %+v, %v; the first was %+v", again, err, first)
				}
				for _, wrong := range []struct {
					g   *group.Group
					key string
				}{{parent, high}, {child, low}} {
					if res, err := storetest.Put(wrong.g, wrong.key, "x"); err != nil || res.Verdict != state.WrongShard {
						t.Errorf("shard %d, key %s: %+v, %v", wrong.g.Shard(), wrong.key, res, err)
					}
					if v, err := storetest.Get(wrong.g, wrong.key); err != nil || !v.WrongShard {
						t.Errorf("shard %d, key %s: read %+v, %v", wrong.g.Shard(), wrong.key, v, err)
					}
				}
				if v := storetest.MustPut(t, child, high, "2"); v <= version {
					t.Errorf("version %d comes after %d", v, version)
				}
				for range 2 {
					for k, v := range want {
						if shardmap.SlotOf([]byte(k)) < storetest.Half {
							storetest.MustGet(t, c.Leader(2), k, v)
						} else {
							storetest.MustGet(t, c.Leader(3), k, v)
						}
					}
					c.Agree(2)
					c.Agree(3)
					for _, n := range c.Nodes {
						n.Crash()
					}
					for _, n := range c.Nodes {
						n.Start()
					}
				}
			})
		})
	}
}

// The deadlines of keys that were given away are the new shard's business, and nobody else's.
func TestDeadlinesGoWithASplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		low, high := storetest.KeyIn(storetest.Lower), storetest.KeyIn(storetest.Upper)
		for _, key := range []string{low, high} {
			if _, err := storetest.Do(g, storetest.PutTTL(key, 10*time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second) // the leader has looked at the deadlines
		c.Split(2, 3, storetest.Half)
		storetest.MustGet(t, c.Leader(3), high, "v")
		time.Sleep(12 * time.Second)
		for id, key := range map[shardmap.ShardID]string{2: low, 3: high} {
			if v, err := storetest.Get(c.Leader(id), key); err != nil || v.Found {
				t.Errorf("shard %d: %+v, %v", id, v, err)
			}
		}
		last := g.Status().LastIndex
		time.Sleep(time.Minute)
		if now := g.Status().LastIndex; now != last {
			t.Errorf("%d entries were written to the old shard for nothing", now-last)
		}
	})
}

// A watch ends exactly where the shard was split, and goes on in both parts from there, on
// every replica that was there.
func TestP6_AWatchGoesOnAfterASplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Leader(2)
		c.Known(2)
		watches := make(map[shardmap.NodeID]*group.Watch)
		for id, n := range c.Nodes {
			w, err := n.Group(2).Watch(t.Context(), 0, false)
			if err != nil {
				t.Fatal(err)
			}
			watches[id] = w
		}
		low, high := storetest.KeyIn(storetest.Lower), storetest.KeyIn(storetest.Upper)
		for i := range 5 {
			storetest.MustPut(t, c.Leader(2), low, fmt.Sprint(i))
			storetest.MustPut(t, c.Leader(2), high, fmt.Sprint(i))
		}
		c.Split(2, 3, storetest.Half)
		c.Agree(3)
		for i := range 5 {
			storetest.MustPut(t, c.Leader(2), low, fmt.Sprint(5+i))
			storetest.MustPut(t, c.Leader(3), high, fmt.Sprint(5+i))
		}
		c.Agree(2)
		c.Agree(3)
		for id, w := range watches {
			seen := make(map[string]string)
			collect := func(w *group.Watch) error {
				for {
					parts, err := w.Take(1)
					if len(parts) == 0 || err != nil {
						return err
					}
					for _, change := range slices.Concat(parts...) {
						seen[string(change.Key)] += string(change.Value)
					}
				}
			}
			if err := collect(w); kverr.KindOf(err) != kverr.WrongShard {
				t.Errorf("node %s: the watch ended: %v", id.Short(), err)
			}
			for _, shard := range []shardmap.ShardID{2, 3} {
				next, err := c.Nodes[id].Group(shard).Watch(t.Context(), w.UpTo(), false)
				if err == nil {
					err = collect(next)
				}
				if err != nil {
					t.Errorf("node %s, shard %d after %d: %v", id.Short(), shard, w.UpTo(), err)
				}
			}
			if seen[low] != "0123456789" || seen[high] != "0123456789" {
				t.Errorf("node %s: %q and %q", id.Short(), seen[low], seen[high])
			}
		}
	})
}

// What is left on a disk of a larger shard hides what lies within it from the next start. So
// nothing is created there before that is gone.
func TestALeftoverKeepsItsSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.Fill(t, g, "a", 20)
		c.Agree(2)
		var n *storetest.Node
		for _, other := range c.Nodes {
			if other.Store != storetest.StoreOf(g) {
				n = other
			}
		}
		n.Store.Quarantine(n.Group(2), kverr.New(kverr.Internal, "a test has found it damaged"))
		c.Split(2, 3, storetest.Half)
		child := c.Leader(3).Record()
		member, _ := child.On(n.ID)
		old, _ := g.Record().On(n.ID)
		if err := n.Store.CreateBlank(t.Context(), child, member.ID); kverr.KindOf(err) != kverr.Conflict {
			t.Fatalf("created within a quarantined replica's slots: %v", err)
		}
		n.Crash()
		n.Start()
		if err := n.Store.Retire(t.Context(), 2, old.ID); err != nil {
			t.Fatal(err)
		}
		if err := n.Store.CreateBlank(t.Context(), child, member.ID); err != nil {
			t.Fatal(err)
		}
		c.MembersAgree(3)
		n.Crash()
		n.Start()
		c.MembersAgree(3)
	})
}

// keepWriting writes to keys of the whole ring, one after the other, until the end, which
// says what was acknowledged last for each.
func keepWriting(c *storetest.Cluster, shards ...shardmap.ShardID) (end func() map[string]string) {
	quit, done := make(chan struct{}), make(chan map[string]string)
	go func() {
		acknowledged := make(map[string]string)
		for i := 0; ; i++ {
			select {
			case <-quit:
				done <- acknowledged
				return
			case <-time.After(2 * time.Millisecond):
			}
			key, value := fmt.Sprint("k", i%64), fmt.Sprint(i)
			if c.PutAnywhere(key, value, shards...) == nil {
				acknowledged[key] = value
			} else {
				delete(acknowledged, key) // it may be there, or the one before
			}
		}
	}()
	return func() map[string]string { close(quit); return <-done }
}

// hasAll reads what was acknowledged from whoever has it.
func hasAll(c *storetest.Cluster, want map[string]string, shards ...shardmap.ShardID) {
	c.T.Helper()
	if len(want) < 32 {
		c.T.Fatalf("only %d keys were written", len(want))
	}
	for k, v := range want {
		for _, id := range shards {
			if g := c.Leader(id); g.Record().Arc.Contains(shardmap.SlotOf([]byte(k))) {
				storetest.MustGet(c.T, g, k, v)
			}
		}
	}
}

// The power fails on one node or on all between any two steps of a split under writes. Both
// parts come back whole, and nobody is quarantined.
func TestL2_ASplitIsFinishedAfterACrash(t *testing.T) {
	for _, at := range []failpoint.Name{failpoint.ApplyBefore, failpoint.ApplyAfter, failpoint.CreateLogged} {
		for _, victims := range []string{"leader", "follower", "all"} {
			t.Run(fmt.Sprint(at, " ", victims), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := storetest.NewCluster(t, 3)
					c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
					leader := c.Leader(2)
					want := storetest.Fill(t, leader, "before-", 50)
					c.Agree(2)
					var cuts []*storetest.PowerCut
					for id, n := range c.Nodes {
						leads := id == leader.Node()
						if leads == (victims != "follower") {
							cuts = append(cuts, n.CutPowerAt(at, 50, 1))
						}
					}
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					defer cancel()
					rec := leader.Record()
					if err := leader.Split(ctx, rec, storetest.ChildOf(rec, 3, storetest.Half)); err != nil && kverr.KindOf(err) != kverr.OutcomeUnknown {
						t.Fatal(err)
					}
					for _, cut := range cuts {
						c.Await("the power fails", 20*time.Second, cut.Happened)
					}
					for id, n := range c.Nodes {
						if victims == "all" && id != leader.Node() {
							n.Crash()
							n.Start()
						}
					}
					for _, cut := range cuts {
						cut.Restart()
					}
					c.Split(2, 3, storetest.Half)
					for k, v := range want {
						id := shardmap.ShardID(2)
						if shardmap.SlotOf([]byte(k)) >= storetest.Half {
							id = 3
						}
						storetest.MustGet(t, c.Leader(id), k, v)
					}
					c.Agree(2)
					c.Agree(3)
				})
			})
		}
	}
}

// What two splits have made, one of what the other has, takes writes before any of it is durable in
// the state database. The power fails everywhere: the logs bring all of it back, also on a node that
// was just giving away the shard that was split.
func TestL2_WhatIsSplitOffIsBroughtBackByItsLogs(t *testing.T) {
	for _, retired := range []bool{false, true} {
		t.Run(fmt.Sprint("retired ", retired), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 3)
				c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
				c.Leader(2)
				c.Split(2, 3, storetest.Half)
				c.Split(3, 4, storetest.Half+storetest.Half/2)
				for i := range 32 {
					if err := c.PutAnywhere(fmt.Sprint("k", i), "v", 2, 3, 4); err != nil {
						t.Fatal(err)
					}
				}
				for id := shardmap.ShardID(2); id <= 4; id++ {
					c.Agree(id)
				}
				n := c.Nodes[c.Leader(3).Node()]
				if _, found, err := n.Store.Engine().DurableApplied(3, storetest.Half); err != nil || found {
					t.Fatalf("a split has waited for a flush (durable %t): %v", found, err)
				}
				var cut *storetest.PowerCut
				if retired {
					cut = n.CutPowerAt(failpoint.RemovalTombstoned, 0, 1)
					if err := n.Store.Retire(t.Context(), 2, n.Group(2).Replica()); err != nil {
						t.Fatal(err)
					}
				}
				for _, other := range c.Nodes {
					if cut == nil || other != n {
						other.Crash()
						other.Start()
					}
				}
				if cut != nil {
					cut.Restart()
				}
				for i := range 32 {
					key := fmt.Sprint("k", i)
					id := shardmap.ShardID(2 + int(shardmap.SlotOf([]byte(key)))/int(storetest.Half))
					if shardmap.SlotOf([]byte(key)) >= storetest.Half+storetest.Half/2 {
						id = 4
					}
					storetest.MustGet(t, c.Leader(id), key, "v")
				}
				c.Agree(3)
				c.Agree(4)
				for id, n := range c.Nodes {
					if q := n.Store.Quarantined(); len(q) > 0 {
						t.Errorf("node %s: %+v", id, q)
					}
				}
			})
		})
	}
}

// Who writes meanwhile loses nothing, and waits for an election at most.
func TestASplitUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		c.Leader(2)
		end := keepWriting(c, 2, 3, 4, 5)
		time.Sleep(time.Second)
		began := time.Now()
		c.Split(2, 3, storetest.Half)
		if took := time.Since(began); took > 500*time.Millisecond {
			t.Errorf("the new shard was led after %s", took)
		}
		c.Split(2, 4, storetest.Half/2)
		c.Split(3, 5, storetest.Half+storetest.Half/2)
		time.Sleep(time.Second)
		want := end()
		hasAll(c, want, 2, 3, 4, 5)
		for id := shardmap.ShardID(2); id <= 5; id++ {
			c.Agree(id)
		}
	})
}

// The split is on two disks when one of these nodes goes down before it applies it, and the
// third gets the shard, smaller by then, as a snapshot. What the first then has of the new
// shard's keys is one copy of two: it must not be lost to another snapshot.
func TestASplitLeavesNoLastCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		a := c.Leader(2)
		c.Agree(2)
		var late, away *storetest.Node
		for _, n := range c.Nodes {
			switch {
			case n.Store == storetest.StoreOf(a):
			case late == nil:
				late = n
			default:
				away = n
			}
		}
		c.Isolate(away.ID, true)
		want := storetest.Fill(t, a, "acknowledged-", 200)
		storetest.CutLogs(c, a, away.Group(2).Status().LastIndex+1)
		late.Apply.Begin()
		rec := a.Record()
		child := storetest.ChildOf(rec, 3, storetest.Half)
		if err := a.Split(t.Context(), rec, child); err != nil {
			t.Fatal(err)
		}
		late.Crash()
		c.Isolate(away.ID, false)
		c.Await("the one that was away has the smaller shard", time.Minute, func() bool { return away.Group(2).Record().Arc == storetest.Lower })
		for i := range 200 {
			storetest.MustPut(t, c.Leader(2), storetest.KeyIn(storetest.Lower), fmt.Sprint(i, strings.Repeat(".", 1024)))
		}
		// Its successor knows nothing of what the other had, and has never seen the entry.
		if err := a.TransferLeadership(t.Context(), away.ID); err != nil {
			t.Fatal(err)
		}
		storetest.CutLogs(c, c.Leader(2), a.Lineage().SplitIndex+1)
		time.Sleep(15 * time.Second) // what the leaders have on the way to it is given up
		late.Start()
		c.Await("so has the one that was down", time.Minute, func() bool { return late.Group(2).Record().Arc == storetest.Lower })
		if err := away.Store.CreateBlank(t.Context(), child, child.Replicas[0].ID); err == nil {
			t.Error("a replica of another node was created")
		}
		member, _ := child.On(away.ID)
		if err := away.Store.CreateBlank(t.Context(), child, member.ID); err != nil {
			t.Fatal(err)
		}
		lost := c.Nodes[a.Node()]
		lost.Stop() // for good
		for k, v := range want {
			if shardmap.SlotOf([]byte(k)) >= storetest.Half {
				storetest.MustGet(t, c.Leader(3), k, v)
			}
		}
	})
}

// The store's owner hears of the replicas that it did not start, and can find them by then.
func TestASplitAndARestartReportTheReplicaThatTheyStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		n.Listen()
		started := make(chan shardmap.ShardID, 2)
		n.Tune = func(o *raftstore.Options) {
			o.Events.Started = func(shard shardmap.ShardID) {
				if _, runs := n.Store.Group(shard); !runs {
					t.Errorf("shard %d is reported before it runs", shard)
				}
				started <- shard
			}
		}
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		want := func(shard shardmap.ShardID) {
			t.Helper()
			synctest.Wait()
			if len(started) != 1 || <-started != shard {
				t.Fatalf("the start of shard %d was not reported exactly once", shard)
			}
		}
		c.Split(2, 3, storetest.Half)
		want(3)
		if err := n.Store.Restart(n.Group(2), "test"); err != nil {
			t.Fatal(err)
		}
		want(2)
	})
}
