package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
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

// The merged shard has the keys of both, goes on above their versions, and answers what was asked
// of either as it did. A restart changes nothing, and it can be split again.
func TestTwoShardsAreMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		low, high := storetest.KeyIn(storetest.Lower), storetest.KeyIn(storetest.Upper)
		var numbered []state.Op
		var first []state.Result
		for i, id := range []shardmap.ShardID{2, 3} {
			g := c.Leader(id)
			op := state.Op{Kind: state.OpAdd, Key: []byte([]string{low, high}[i]), Delta: 1, Request: state.RequestID{
				Client: state.ClientID{1}, Number: uint64(1 + i), LowestOpen: 1, NotAfter: g.Role().ShardNow() + micros(time.Minute)}}
			res, err := storetest.Do(g, op)
			if err != nil || res.Verdict != state.Applied {
				t.Fatal(res, err)
			}
			numbered, first = append(numbered, op), append(first, res)
		}
		version := max(first[0].Version, first[1].Version)
		c.MergeNow(2, 3)
		g := c.Leader(2)
		if rec := g.Record(); rec.Arc != storetest.WholeRing || rec.ArcEpoch != 2 {
			t.Fatalf("%+v", rec)
		}
		for i, op := range numbered {
			if again, err := storetest.Do(g, op); err != nil || !again.Repeated || again.Version != first[i].Version {
				t.Errorf("a repeated request: %+v, %v; the first was %+v", again, err, first[i])
			}
		}
		if v := storetest.MustPut(t, g, high, "2"); v <= version {
			t.Errorf("version %d comes after %d", v, version)
		}
		for range 2 {
			storetest.MustGet(t, c.Leader(2), low, "1")
			storetest.MustGet(t, c.Leader(2), high, "2")
			c.Agree(2)
			for _, n := range c.Nodes {
				n.Crash()
			}
			for _, n := range c.Nodes {
				n.Start()
				if q := n.Store.Quarantined(); len(q) > 0 {
					t.Errorf("quarantined: %+v", q)
				}
			}
		}
		c.Split(2, 4, storetest.Half)
		storetest.MustGet(t, c.Leader(4), high, "2")
		c.MergeNow(2, 4)
		storetest.MustGet(t, c.Leader(2), high, "2")
	})
}

// A node that has not heard of the freeze holds the merge up until it has.
func TestAMergeWaitsForEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		s := state.Merge{Step: state.MergeFreeze, Left: c.Leader(2).Record(), Right: c.Leader(3).Record()}
		late := cutOffFollower(c, 3)
		if _, err := c.TakeStep(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := late.Store.MergeReady(ctx, s); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("a node is ready whose replica is not frozen: %v", err)
		}
		c.Isolate(late.ID, false)
		if err := late.Store.MergeReady(t.Context(), s); err != nil {
			t.Error(err)
		}
	})
}

// The power fails on one node or on all between any two steps of a merge under writes. Both
// halves are complete then, in one shard or in two, and nobody is quarantined.
func TestL2_AMergeIsFinishedAfterACrash(t *testing.T) {
	for _, at := range []failpoint.Name{failpoint.ApplyBefore, failpoint.ApplyAfter, failpoint.MergeFlushed, failpoint.MergeTombstoned} {
		for _, victims := range []string{"leader", "follower", "all"} {
			t.Run(fmt.Sprint(at, " ", victims), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := storetest.NewCluster(t, 3)
					c.CreateHalves()
					end := keepWriting(c, 2, 3)
					time.Sleep(time.Second)
					want := end()
					left, right := c.Leader(2), c.Leader(3)
					s := state.Merge{Step: state.MergeFreeze, Left: left.Record(), Right: right.Record()}
					if _, err := c.TakeStep(s, time.Minute); err != nil {
						t.Fatal(err)
					}
					for _, n := range c.Nodes {
						if err := n.Store.MergeReady(t.Context(), s); err != nil {
							t.Fatal(err)
						}
					}
					var cuts []*storetest.PowerCut
					for id, n := range c.Nodes {
						leads := id == left.Node()
						if victims == "all" || leads == (victims == "leader") {
							cuts = append(cuts, n.CutPowerAt(at, 50, 1))
						}
					}
					ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
					s.Step = state.MergeCommit
					if _, err := left.Merge(ctx, s); err != nil && kverr.KindOf(err) != kverr.OutcomeUnknown {
						t.Fatal(err)
					}
					cancel()
					time.Sleep(time.Second)
					for _, n := range c.Nodes { // the next change of the shard's slots asks for it
						if err := n.Store.FinishMerge(t.Context(), n.Group(2)); err != nil {
							t.Fatal(err)
						}
					}
					happened := 0
					for _, cut := range cuts {
						if cut.Happened() {
							happened++
							cut.Restart()
						} else { // the others did not let it come so far
							cut.Node.Fail.Hook(nil)
							cut.Node.Crash()
							cut.Node.Start()
						}
					}
					if happened == 0 {
						t.Fatal("the power did not fail")
					}
					if !c.Merge(s.Left, s.Right) {
						c.MergeNow(2, 3)
					}
					c.Agree(2)
					hasAll(c, want, 2)
					for _, n := range c.Nodes {
						if q := n.Store.Quarantined(); len(q) > 0 {
							t.Errorf("quarantined: %+v", q)
						}
						c.Await("the right shard's replica has ended", time.Minute, func() bool { return !n.Store.Engine().Log().Info(3).Exists })
					}
				})
			})
		}
	}
}

// A crash takes a merge, and before it another one that was taken back. The left shard's replica is at
// its merge again while the right one's is frozen for the first.
func TestL2_AMergeAfterOneThatWasTakenBackOutlastsACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		end := keepWriting(c, 2, 3)
		time.Sleep(time.Second)
		want := end()
		s := state.Merge{Left: c.Leader(2).Record(), Right: c.Leader(3).Record()}
		for _, s.Step = range []state.MergeStep{state.MergeFreeze, state.MergeAbort, state.MergeThaw} {
			if _, err := c.TakeStep(s, time.Minute); err != nil {
				t.Fatal(err)
			}
		}
		if !c.Merge(c.Leader(2).Record(), c.Leader(3).Record()) {
			t.Fatal("they were not merged")
		}
		c.Agree(2)
		for _, n := range c.Nodes {
			n.Crash()
			started := make(chan *raftstore.Store, 1)
			var leftApplies atomic.Bool
			n.Tune = func(o *raftstore.Options) {
				o.Hooks.BeforeApply = func(shard shardmap.ShardID) {
					store := <-started
					started <- store
					leftApplies.CompareAndSwap(false, shard == 2)
					frozen := func() bool {
						right, runs := store.Group(3)
						return !runs || right.Lineage().Frozen()
					}
					for shard == 2 && !frozen() {
						time.Sleep(time.Millisecond)
					}
					if shard == 3 && frozen() {
						for !leftApplies.Load() && !store.Engine().IsStopping() { // the left shard may have to elect a leader first
							time.Sleep(time.Millisecond)
						}
						time.Sleep(100 * time.Millisecond)
					}
				}
			}
			n.Start()
			started <- n.Store
		}
		c.Agree(2)
		hasAll(c, want, 2)
		for _, n := range c.Nodes {
			if q := n.Store.Quarantined(); len(q) > 0 {
				t.Errorf("quarantined: %+v", q)
			}
		}
	})
}

// A shard leaves a node right after it has taken in what was split off it. Nothing of the other is left
// there that a start would take for damage.
func TestAMergedShardLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		c.Split(2, 3, storetest.Half)
		c.MergeNow(2, 3)
		c.Agree(2)
		n := c.All()[0]
		if err := n.Store.Retire(t.Context(), 2, n.Group(2).Replica()); err != nil {
			t.Fatal(err)
		}
		n.Crash()
		n.Start()
		if q := n.Store.Quarantined(); len(q) > 0 || n.Store.Engine().Log().Info(3).Exists {
			t.Errorf("quarantined: %+v, a log is left: %t", q, n.Store.Engine().Log().Info(3).Exists)
		}
	})
}

// Who writes and reads meanwhile loses nothing, whether the shards are merged or not.
func TestMergesUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		end := keepWriting(c, 2, 3, 4, 5, 6)
		time.Sleep(time.Second)
		began := time.Now()
		c.MergeNow(2, 3)
		if took := time.Since(began); took > time.Second {
			t.Errorf("a merge took %s", took)
		}
		for i := range shardmap.ShardID(3) {
			c.Split(2, 4+i, storetest.Half/2)
			c.MergeNow(2, 4+i)
		}
		time.Sleep(time.Second)
		hasAll(c, end(), 2)
		c.Agree(2)
	})
}

// A frozen shard takes no writes and proves no reads, and does not go on before the other has
// given the merge up. With a node that cannot follow nothing is merged.
func TestAFrozenShardWaitsForTheDecision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		high := storetest.KeyIn(storetest.Upper)
		storetest.MustPut(t, c.Leader(3), high, "1")
		s := state.Merge{Step: state.MergeFreeze, Left: c.Leader(2).Record(), Right: c.Leader(3).Record()}
		if _, err := c.TakeStep(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		if res, err := storetest.Put(c.Leader(3), high, "2"); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("a write to a frozen shard: %+v, %v", res, err)
		}
		if v, err := storetest.Get(c.Leader(3), high); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("a linearizable read of a frozen shard: %+v, %v", v, err)
		}
		s.Step = state.MergeThaw
		if _, err := c.TakeStep(s, 5*time.Second); kverr.KindOf(err) != kverr.Unavailable || !c.Leader(3).Lineage().Frozen() {
			t.Fatalf("it goes on by itself: %v", err)
		}
		for _, n := range c.Nodes {
			n.Crash()
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		if !c.Leader(3).Lineage().Frozen() {
			t.Fatal("a restart lets it go on")
		}
		s.Step = state.MergeAbort
		if _, err := c.TakeStep(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		s.Step = state.MergeCommit
		if rec, err := c.TakeStep(s, time.Minute); err != nil || rec.Arc != storetest.Lower {
			t.Fatalf("merged after it was given up: %+v, %v", rec, err)
		}
		s.Step = state.MergeThaw
		if _, err := c.TakeStep(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		storetest.MustGet(t, c.Leader(3), high, "1")
		storetest.MustPut(t, c.Leader(3), high, "2")
		c.Agree(3)
	})
}

// The node that leads a frozen shard has lost its replica of the other, and cannot know what was
// decided. Another one does.
func TestAFrozenShardFindsAWitness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		s := state.Merge{Step: state.MergeFreeze, Left: c.Leader(2).Record(), Right: c.Leader(3).Record()}
		if _, err := c.TakeStep(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		n := c.Nodes[c.Leader(3).Node()]
		n.Store.Quarantine(n.Group(2), kverr.New(kverr.Internal, "a test has found it damaged"))
		for _, step := range []state.MergeStep{state.MergeAbort, state.MergeThaw} {
			s.Step = step
			if _, err := c.TakeStep(s, time.Minute); err != nil {
				t.Fatal(err)
			}
		}
		storetest.MustPut(t, c.Leader(3), storetest.KeyIn(storetest.Upper), "v")
	})
}

// Both shards lose their majority while one is frozen. They are recovered from what is left, one after
// the other, the merge is given up, and a restart in between changes nothing.
func TestAFrozenShardIsRecovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		high := storetest.KeyIn(storetest.Upper)
		storetest.MustPut(t, c.Leader(3), high, "1")
		s := state.Merge{Step: state.MergeFreeze, Left: c.Leader(2).Record(), Right: c.Leader(3).Record()}
		if _, err := c.TakeStep(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.Nodes {
			if err := n.Store.MergeReady(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		left := c.Nodes[storetest.NodeID(1)]
		c.Nodes[storetest.NodeID(2)].Stop()
		c.Nodes[storetest.NodeID(3)].Stop()
		time.Sleep(10 * time.Second)
		for _, shard := range []shardmap.ShardID{3, 2} {
			g := left.Group(shard)
			if _, err := left.Store.Recover(t.Context(), shard, g.Replica(), group.Recovery{MemberEpoch: 1000, Term: 1000}); err != nil {
				t.Fatal(err)
			}
		}
		left.Crash()
		left.Start()
		for _, step := range []state.MergeStep{state.MergeAbort, state.MergeThaw} {
			s.Step = step
			if _, err := c.TakeStep(s, time.Minute); err != nil {
				t.Fatal(err)
			}
		}
		storetest.MustGet(t, c.Leader(3), high, "1")
		storetest.MustPut(t, c.Leader(3), high, "2")
		left.Crash()
		left.Start()
		storetest.MustGet(t, c.Leader(3), high, "2")
		if rec := c.Leader(3).Record(); len(rec.Replicas) != 1 || rec.MemberEpoch < 1000 {
			t.Errorf("%+v", rec)
		}
	})
}

// Shards whose times are an hour apart, as a clock that was wrong leaves them, stay apart.
func TestShardsWithOtherTimesAreNotMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		for _, n := range c.Nodes {
			n.Wall = time.Hour
		}
		c.Create(storetest.Record(2, storetest.Lower, 1, 2, 3))
		storetest.MustPut(t, c.Leader(2), storetest.KeyIn(storetest.Lower), "v")
		for _, n := range c.Nodes {
			n.Wall = 0
		}
		c.Create(storetest.Record(3, storetest.Upper, 1, 2, 3))
		storetest.MustPut(t, c.Leader(3), storetest.KeyIn(storetest.Upper), "v")
		s := state.Merge{Step: state.MergeFreeze, Left: c.Leader(2).Record(), Right: c.Leader(3).Record()}
		if _, err := c.TakeStep(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		s.Step = state.MergeCommit
		if rec, err := c.TakeStep(s, time.Minute); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("merged with times an hour apart: %+v, %v", rec, err)
		}
	})
}

// A watch of either shard ends with all that it had, and goes on in the merged one from there, on
// every replica.
func TestP6_AWatchGoesOnAfterAMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		c.Known(2)
		c.Known(3)
		keys := map[shardmap.ShardID]string{2: storetest.KeyIn(storetest.Lower), 3: storetest.KeyIn(storetest.Upper)}
		watches := make(map[shardmap.NodeID]map[shardmap.ShardID]*group.Watch)
		for id, n := range c.Nodes {
			watches[id] = make(map[shardmap.ShardID]*group.Watch)
			for shard := range keys {
				w, err := n.Group(shard).Watch(t.Context(), 0, false)
				if err != nil {
					t.Fatal(err)
				}
				watches[id][shard] = w
			}
		}
		for i := range 5 {
			storetest.MustPut(t, c.Leader(2), keys[2], fmt.Sprint(i))
			storetest.MustPut(t, c.Leader(3), keys[3], fmt.Sprint(i))
		}
		c.MergeNow(2, 3)
		for i := range 5 {
			storetest.MustPut(t, c.Leader(2), keys[2], fmt.Sprint(5+i))
			storetest.MustPut(t, c.Leader(2), keys[3], fmt.Sprint(5+i))
		}
		c.Agree(2)
		for id, of := range watches {
			for shard, w := range of {
				seen := ""
				collect := func(w *group.Watch) error {
					for {
						parts, err := w.Take(1)
						if len(parts) == 0 || err != nil {
							return err
						}
						for _, change := range slices.Concat(parts...) {
							if string(change.Key) == keys[shard] {
								seen += string(change.Value)
							}
						}
					}
				}
				if err := collect(w); kverr.KindOf(err) != kverr.WrongShard {
					t.Errorf("node %s, shard %d: the watch ended: %v", id.Short(), shard, err)
				}
				next, err := c.Nodes[id].Group(2).Watch(t.Context(), w.UpTo(), false)
				if err == nil {
					err = collect(next)
				}
				if err != nil || seen != "0123456789" {
					t.Errorf("node %s, shard %d after %d: %q, %v", id.Short(), shard, w.UpTo(), seen, err)
				}
			}
		}
	})
}

// A replica that was away for the merge gets the merged shard as a snapshot, in place of both.
func TestASnapshotReplacesBothShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		storetest.TinyLogs(c)
		c.CreateHalves()
		high := storetest.KeyIn(storetest.Upper)
		storetest.MustPut(t, c.Leader(3), high, "old")
		s := state.Merge{Step: state.MergeFreeze, Left: c.Leader(2).Record(), Right: c.Leader(3).Record()}
		if _, err := c.TakeStep(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.Nodes {
			if err := n.Store.MergeReady(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		left := c.Leader(2)
		away := c.Nodes[storetest.NodeID(3)]
		if storetest.StoreOf(left) == away.Store {
			away = c.Nodes[storetest.NodeID(2)]
		}
		c.Isolate(away.ID, true)
		last := away.Group(2).Status().LastIndex
		s.Step = state.MergeCommit
		if rec, err := c.TakeStep(s, time.Minute); err != nil || rec.Arc != storetest.WholeRing {
			t.Fatal(rec, err)
		}
		want := storetest.Fill(t, c.Leader(2, away.ID), "after-", 300)
		storetest.MustPut(t, c.Leader(2, away.ID), high, "new")
		storetest.CutLogs(c, c.Leader(2, away.ID), last+1)
		c.Isolate(away.ID, false)
		c.Agree(2)
		if rec := away.Group(2).Record(); rec.Arc != storetest.WholeRing || len(away.Store.Quarantined()) > 0 {
			t.Fatalf("%+v, %+v", rec, away.Store.Quarantined())
		}
		if _, runs := away.Store.Group(3); runs {
			t.Error("the right shard's replica is still here")
		}
		away.Crash()
		away.Start()
		c.Agree(2)
		for k, v := range want {
			storetest.MustGet(t, c.Leader(2), k, v)
		}
		storetest.MustGet(t, c.Leader(2), high, "new")
	})
}

// A replica whose node has lost the right shard's in the middle of a merge, or cannot read it, does not
// guess: it is quarantined, and the others go on.
func TestAReplicaThatCannotFollowAMergeIsQuarantined(t *testing.T) {
	t.Run("lost", func(t *testing.T) {
		testCannotFollow(t, func(t *testing.T, n *storetest.Node, s state.Merge) {
			if err := n.Store.Retire(t.Context(), 3, n.Group(3).Replica()); err != nil {
				t.Fatal(err)
			}
			if err := n.Store.MergeReady(t.Context(), s); kverr.KindOf(err) != kverr.Unavailable {
				t.Errorf("a node without the right shard is ready: %v", err)
			}
		})
	})
	t.Run("damaged", func(t *testing.T) {
		testCannotFollow(t, func(t *testing.T, n *storetest.Node, _ state.Merge) {
			b := n.Store.Engine().State().NewBatch()
			if err := errors.Join(b.Set(state.AppliedKey(storetest.Half), []byte{1}), b.Commit(), b.Close()); err != nil {
				t.Fatal(err)
			}
		})
	})
}

func testCannotFollow(t *testing.T, spoil func(*testing.T, *storetest.Node, state.Merge)) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		s := state.Merge{Step: state.MergeFreeze, Left: c.Leader(2).Record(), Right: c.Leader(3).Record()}
		if _, err := c.TakeStep(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		left := c.Leader(2)
		n := c.Nodes[storetest.NodeID(3)]
		if storetest.StoreOf(left) == n.Store {
			n = c.Nodes[storetest.NodeID(2)]
		}
		for _, other := range c.Nodes {
			if err := other.Store.MergeReady(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		spoil(t, n, s)
		s.Step = state.MergeCommit
		if rec, err := left.Merge(t.Context(), s); err != nil || rec.Arc != storetest.WholeRing {
			t.Fatal(rec, err)
		}
		c.Await("its replica is quarantined", time.Minute, func() bool { return len(n.Store.Quarantined()) >= 1 })
		n.Crash()
		n.Start()
		if q := n.Store.Quarantined(); len(q) == 0 || q[0].Shard != 2 {
			t.Errorf("after a restart: %+v", q)
		}
		storetest.MustPut(t, c.Leader(2), storetest.KeyIn(storetest.Upper), "v")
	})
}

// The log of the right shard has a freeze that had no effect, since its proposer's term was over, before
// the one that counts.
func TestAFreezeOfAnotherTermIsPassedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		right := c.Leader(3)
		s := state.Merge{Step: state.MergeFreeze, Term: right.Role().Raft().CurrentTerm() - 1, Left: c.Leader(2).Record(), Right: right.Record()}
		right.Role().Raft().Apply(s.AppendTo(nil), 0)
		c.Agree(3)
		if right.Lineage().Frozen() {
			t.Fatal("it had an effect")
		}
		if !c.Merge(c.Leader(2).Record(), c.Leader(3).Record()) {
			t.Fatal("they were not merged")
		}
		c.Agree(2)
		for _, n := range c.Nodes {
			n.Crash()
			n.Tune = func(o *raftstore.Options) {
				o.Hooks.BeforeApply = func(shard shardmap.ShardID) {
					if shard == 3 {
						time.Sleep(3 * time.Second)
					}
				}
			}
		}
		for _, n := range c.Nodes {
			n.Start()
		}
		time.Sleep(20 * time.Second)
		for _, n := range c.Nodes {
			if q := n.Store.Quarantined(); len(q) > 0 {
				t.Errorf("quarantined: %+v", q)
			}
		}
	})
}

// While a merge waits to be applied again after a crash, somebody has the turn of lifecycle for long, as a
// removal does on a full disk (TestARemovalOnAFullDiskEndsWithItsCaller).
func TestAMergeThatWaitsForItsTurnIsNoHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		if !c.Merge(c.Leader(2).Record(), c.Leader(3).Record()) {
			t.Fatal("they were not merged")
		}
		c.Agree(2)
		n := c.Nodes[storetest.NodeID(3)]
		for _, other := range c.Nodes {
			other.Crash()
		}
		started := make(chan *raftstore.Store, 1)
		var once sync.Once
		n.Tune = func(o *raftstore.Options) {
			o.Hooks.BeforeApply = func(shard shardmap.ShardID) {
				if shard == 3 {
					time.Sleep(time.Second)
					return
				}
				once.Do(func() {
					store := <-started
					store.TestHooks().Lifecycle() <- struct{}{}
					time.AfterFunc(30*time.Second, func() { <-store.TestHooks().Lifecycle() })
				})
			}
		}
		n.MayDie = true
		for _, other := range c.Nodes {
			other.Start()
		}
		started <- n.Store
		time.Sleep(40 * time.Second)
		select {
		case err := <-n.Died:
			t.Error("the process ends:", err)
		default:
		}
	})
}

// The right shard's replica is being restarted in place when the merge is applied again after a crash.
func TestAMergeWaitsForARestartOfTheRightReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.CreateHalves()
		if !c.Merge(c.Leader(2).Record(), c.Leader(3).Record()) {
			t.Fatal("they were not merged")
		}
		c.Agree(2)
		n := c.Nodes[storetest.NodeID(3)]
		for _, other := range c.Nodes {
			other.Crash()
		}
		started := make(chan *raftstore.Store, 1)
		var once sync.Once
		n.Tune = func(o *raftstore.Options) {
			o.Hooks.BeforeApply = func(shard shardmap.ShardID) {
				if shard == 3 {
					time.Sleep(time.Second)
					return
				}
				once.Do(func() {
					store := <-started
					right, _ := store.Group(3)
					go store.TestHooks().RestartAfter(right, "a test says so", func() error { time.Sleep(time.Second); return nil })
					for runs := true; runs; _, runs = store.Group(3) {
						time.Sleep(time.Millisecond)
					}
				})
			}
		}
		for _, other := range c.Nodes {
			other.Start()
		}
		started <- n.Store
		time.Sleep(20 * time.Second)
		if q := n.Store.Quarantined(); len(q) > 0 {
			t.Errorf("quarantined: %+v", q)
		}
	})
}

func micros(d time.Duration) uint64 { return uint64(d / time.Microsecond) }
