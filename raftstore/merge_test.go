package raftstore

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

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// take has whoever leads the shard of a step take it, looking for it again after each failure
// that may pass, until limit.
func (c *testCluster) take(s state.Merge, limit time.Duration) (rec shardmap.Record, err error) {
	shard := s.Left.Shard
	if s.Step == state.MergeFreeze || s.Step == state.MergeThaw {
		shard = s.Right.Shard
	}
	for end := time.Now().Add(limit); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		for _, n := range c.nodes {
			if n.store == nil {
				continue
			}
			g, runs := n.store.Group(shard)
			if !runs || !g.Status().Ready {
				continue
			}
			ctx, cancel := context.WithTimeout(c.t.Context(), 3*time.Second)
			rec, err = g.Merge(ctx, s)
			cancel()
			if err == nil || kverr.KindOf(err) == kverr.Conflict {
				return rec, err
			}
		}
	}
	return rec, kverr.New(kverr.Unavailable, "step %d: nobody took it: %w", s.Step, err)
}

// merge does what a controller would, from the beginning or from where another one stopped, and
// reports whether the left shard has the right one's slots.
func (c *testCluster) merge(left, right shardmap.Record) bool {
	c.t.Helper()
	s := state.Merge{Step: state.MergeFreeze, Left: left, Right: right}
	_, err := c.take(s, 5*time.Second)
	for _, n := range c.nodes {
		if err != nil {
			break
		}
		ctx, cancel := context.WithTimeout(c.t.Context(), 2*time.Second)
		if err = kverr.New(kverr.Unavailable, "a node is down"); n.store != nil {
			err = n.store.MergeReady(ctx, s)
		}
		cancel()
	}
	s.Step = state.MergeCommit
	if err != nil {
		s.Step = state.MergeAbort
	}
	now, err := c.take(s, 20*time.Second)
	if err != nil {
		s.Step = state.MergeAbort
		if now, err = c.take(s, time.Minute); err != nil {
			c.t.Fatal(err)
		}
	}
	if now.Arc.Contains(right.Arc.From) {
		return true
	}
	s.Step = state.MergeThaw
	if _, err := c.take(s, time.Minute); err != nil {
		c.t.Fatal(err)
	}
	return false
}

// mergeNow merges two shards, however often that takes.
func (c *testCluster) mergeNow(left, right shardmap.ShardID) {
	c.t.Helper()
	for range 20 {
		if c.merge(c.leader(left).Record(), c.leader(right).Record()) {
			c.await("the right shard's replicas end", time.Minute, func() bool {
				return !slices.ContainsFunc(c.all(), func(n *testNode) bool {
					_, runs := n.store.Group(right)
					return runs
				})
			})
			return
		}
	}
	c.t.Fatal("the shards were not merged")
}

func (c *testCluster) all() (all []*testNode) {
	for _, n := range c.nodes {
		all = append(all, n)
	}
	return all
}

func (c *testCluster) createHalves() {
	c.create(record(2, lower, 1, 2, 3), record(3, upper, 1, 2, 3))
	c.leader(2)
	c.leader(3)
}

// The merged shard has the keys of both, goes on above their versions, and answers what was asked
// of either as it did. A restart changes nothing, and it can be split again.
func TestTwoShardsAreMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createHalves()
		low, high := keyIn(lower), keyIn(upper)
		var numbered []state.Op
		var first []state.Result
		for i, id := range []shardmap.ShardID{2, 3} {
			g := c.leader(id)
			op := state.Op{Kind: state.OpAdd, Key: []byte([]string{low, high}[i]), Delta: 1, Request: state.RequestID{
				Client: state.ClientID{1}, Number: uint64(1 + i), LowestOpen: 1, NotAfter: g.shardNow() + micros(time.Minute)}}
			res, err := do(g, op)
			if err != nil || res.Verdict != state.Applied {
				t.Fatal(res, err)
			}
			numbered, first = append(numbered, op), append(first, res)
		}
		version := max(first[0].Version, first[1].Version)
		c.mergeNow(2, 3)
		g := c.leader(2)
		if rec := g.Record(); rec.Arc != wholeRing || rec.ArcEpoch != 2 {
			t.Fatalf("%+v", rec)
		}
		for i, op := range numbered {
			if again, err := do(g, op); err != nil || !again.Repeated || again.Version != first[i].Version {
				t.Errorf("a repeated request: %+v, %v; the first was %+v", again, err, first[i])
			}
		}
		if v := mustPut(t, g, high, "2"); v <= version {
			t.Errorf("version %d comes after %d", v, version)
		}
		for range 2 {
			mustGet(t, c.leader(2), low, "1")
			mustGet(t, c.leader(2), high, "2")
			c.agree(2)
			for _, n := range c.nodes {
				n.crash()
			}
			for _, n := range c.nodes {
				n.start()
				if q := n.store.Quarantined(); len(q) > 0 {
					t.Errorf("quarantined: %+v", q)
				}
			}
		}
		c.split(2, 4, half)
		mustGet(t, c.leader(4), high, "2")
		c.mergeNow(2, 4)
		mustGet(t, c.leader(2), high, "2")
	})
}

// A node that has not heard of the freeze holds the merge up until it has.
func TestAMergeWaitsForEveryNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createHalves()
		s := state.Merge{Step: state.MergeFreeze, Left: c.leader(2).Record(), Right: c.leader(3).Record()}
		late := c.cutOffFollower(3)
		if _, err := c.take(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := late.store.MergeReady(ctx, s); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("a node is ready whose replica is not frozen: %v", err)
		}
		c.isolate(late.id, false)
		if err := late.store.MergeReady(t.Context(), s); err != nil {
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
					c := newTestCluster(t, 3)
					c.createHalves()
					end := c.keepWriting(2, 3)
					time.Sleep(time.Second)
					want := end()
					left, right := c.leader(2), c.leader(3)
					s := state.Merge{Step: state.MergeFreeze, Left: left.Record(), Right: right.Record()}
					if _, err := c.take(s, time.Minute); err != nil {
						t.Fatal(err)
					}
					for _, n := range c.nodes {
						if err := n.store.MergeReady(t.Context(), s); err != nil {
							t.Fatal(err)
						}
					}
					var cuts []*powerCut
					for id, n := range c.nodes {
						leads := id == left.store.opts.Self
						if victims == "all" || leads == (victims == "leader") {
							cuts = append(cuts, n.cutPowerAt(at, 50, 1))
						}
					}
					ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
					s.Step = state.MergeCommit
					if _, err := left.Merge(ctx, s); err != nil && kverr.KindOf(err) != kverr.OutcomeUnknown {
						t.Fatal(err)
					}
					cancel()
					time.Sleep(time.Second)
					for _, n := range c.nodes { // the next change of the shard's slots asks for it
						if err := n.store.FinishMerge(t.Context(), n.group(2)); err != nil {
							t.Fatal(err)
						}
					}
					happened := 0
					for _, cut := range cuts {
						if cut.happened() {
							happened++
							cut.restart()
						} else { // the others did not let it come so far
							cut.node.fail.Hook(nil)
							cut.node.crash()
							cut.node.start()
						}
					}
					if happened == 0 {
						t.Fatal("the power did not fail")
					}
					if !c.merge(s.Left, s.Right) {
						c.mergeNow(2, 3)
					}
					c.agree(2)
					c.hasAll(want, 2)
					for _, n := range c.nodes {
						if q := n.store.Quarantined(); len(q) > 0 {
							t.Errorf("quarantined: %+v", q)
						}
						c.await("the right shard's replica has ended", time.Minute, func() bool { return !n.store.log.Info(3).Exists })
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
		c := newTestCluster(t, 3)
		c.createHalves()
		end := c.keepWriting(2, 3)
		time.Sleep(time.Second)
		want := end()
		s := state.Merge{Left: c.leader(2).Record(), Right: c.leader(3).Record()}
		for _, s.Step = range []state.MergeStep{state.MergeFreeze, state.MergeAbort, state.MergeThaw} {
			if _, err := c.take(s, time.Minute); err != nil {
				t.Fatal(err)
			}
		}
		if !c.merge(c.leader(2).Record(), c.leader(3).Record()) {
			t.Fatal("they were not merged")
		}
		c.agree(2)
		for _, n := range c.nodes {
			n.crash()
			started := make(chan *Store, 1)
			var leftApplies atomic.Bool
			n.opts = func(o *Options) {
				o.BeforeApply = func(shard shardmap.ShardID) {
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
						for !leftApplies.Load() && !store.isStopping() { // the left shard may have to elect a leader first
							time.Sleep(time.Millisecond)
						}
						time.Sleep(100 * time.Millisecond)
					}
				}
			}
			n.start()
			started <- n.store
		}
		c.agree(2)
		c.hasAll(want, 2)
		for _, n := range c.nodes {
			if q := n.store.Quarantined(); len(q) > 0 {
				t.Errorf("quarantined: %+v", q)
			}
		}
	})
}

// A shard leaves a node right after it has taken in what was split off it. Nothing of the other is left
// there that a start would take for damage.
func TestAMergedShardLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		c.split(2, 3, half)
		c.mergeNow(2, 3)
		c.agree(2)
		n := c.all()[0]
		if err := n.store.Retire(t.Context(), 2, n.group(2).Replica()); err != nil {
			t.Fatal(err)
		}
		n.crash()
		n.start()
		if q := n.store.Quarantined(); len(q) > 0 || n.store.log.Info(3).Exists {
			t.Errorf("quarantined: %+v, a log is left: %t", q, n.store.log.Info(3).Exists)
		}
	})
}

// Who writes and reads meanwhile loses nothing, whether the shards are merged or not.
func TestMergesUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createHalves()
		end := c.keepWriting(2, 3, 4, 5, 6)
		time.Sleep(time.Second)
		began := time.Now()
		c.mergeNow(2, 3)
		if took := time.Since(began); took > time.Second {
			t.Errorf("a merge took %s", took)
		}
		for i := range shardmap.ShardID(3) {
			c.split(2, 4+i, half/2)
			c.mergeNow(2, 4+i)
		}
		time.Sleep(time.Second)
		c.hasAll(end(), 2)
		c.agree(2)
	})
}

// A frozen shard takes no writes and proves no reads, and does not go on before the other has
// given the merge up. With a node that cannot follow nothing is merged.
func TestAFrozenShardWaitsForTheDecision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createHalves()
		high := keyIn(upper)
		mustPut(t, c.leader(3), high, "1")
		s := state.Merge{Step: state.MergeFreeze, Left: c.leader(2).Record(), Right: c.leader(3).Record()}
		if _, err := c.take(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		if res, err := put(c.leader(3), high, "2"); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("a write to a frozen shard: %+v, %v", res, err)
		}
		if v, err := get(c.leader(3), high); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("a linearizable read of a frozen shard: %+v, %v", v, err)
		}
		s.Step = state.MergeThaw
		if _, err := c.take(s, 5*time.Second); kverr.KindOf(err) != kverr.Unavailable || !c.leader(3).Lineage().Frozen() {
			t.Fatalf("it goes on by itself: %v", err)
		}
		for _, n := range c.nodes {
			n.crash()
		}
		for _, n := range c.nodes {
			n.start()
		}
		if !c.leader(3).Lineage().Frozen() {
			t.Fatal("a restart lets it go on")
		}
		s.Step = state.MergeAbort
		if _, err := c.take(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		s.Step = state.MergeCommit
		if rec, err := c.take(s, time.Minute); err != nil || rec.Arc != lower {
			t.Fatalf("merged after it was given up: %+v, %v", rec, err)
		}
		s.Step = state.MergeThaw
		if _, err := c.take(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		mustGet(t, c.leader(3), high, "1")
		mustPut(t, c.leader(3), high, "2")
		c.agree(3)
	})
}

// The node that leads a frozen shard has lost its replica of the other, and cannot know what was
// decided. Another one does.
func TestAFrozenShardFindsAWitness(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createHalves()
		s := state.Merge{Step: state.MergeFreeze, Left: c.leader(2).Record(), Right: c.leader(3).Record()}
		if _, err := c.take(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		n := c.nodes[c.leader(3).store.opts.Self]
		n.store.Quarantine(n.group(2), kverr.New(kverr.Internal, "a test has found it damaged"))
		for _, step := range []state.MergeStep{state.MergeAbort, state.MergeThaw} {
			s.Step = step
			if _, err := c.take(s, time.Minute); err != nil {
				t.Fatal(err)
			}
		}
		mustPut(t, c.leader(3), keyIn(upper), "v")
	})
}

// Both shards lose their majority while one is frozen. They are recovered from what is left, one after
// the other, the merge is given up, and a restart in between changes nothing.
func TestAFrozenShardIsRecovered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createHalves()
		high := keyIn(upper)
		mustPut(t, c.leader(3), high, "1")
		s := state.Merge{Step: state.MergeFreeze, Left: c.leader(2).Record(), Right: c.leader(3).Record()}
		if _, err := c.take(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.nodes {
			if err := n.store.MergeReady(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		left := c.nodes[nodeID(1)]
		c.nodes[nodeID(2)].stop()
		c.nodes[nodeID(3)].stop()
		time.Sleep(10 * time.Second)
		for _, shard := range []shardmap.ShardID{3, 2} {
			g := left.group(shard)
			if _, err := left.store.Recover(t.Context(), shard, g.Replica(), Recovery{MemberEpoch: 1000, Term: 1000}); err != nil {
				t.Fatal(err)
			}
		}
		left.crash()
		left.start()
		for _, step := range []state.MergeStep{state.MergeAbort, state.MergeThaw} {
			s.Step = step
			if _, err := c.take(s, time.Minute); err != nil {
				t.Fatal(err)
			}
		}
		mustGet(t, c.leader(3), high, "1")
		mustPut(t, c.leader(3), high, "2")
		left.crash()
		left.start()
		mustGet(t, c.leader(3), high, "2")
		if rec := c.leader(3).Record(); len(rec.Replicas) != 1 || rec.MemberEpoch < 1000 {
			t.Errorf("%+v", rec)
		}
	})
}

// Shards whose times are an hour apart, as a clock that was wrong leaves them, stay apart.
func TestShardsWithOtherTimesAreNotMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		for _, n := range c.nodes {
			n.wall = time.Hour
		}
		c.create(record(2, lower, 1, 2, 3))
		mustPut(t, c.leader(2), keyIn(lower), "v")
		for _, n := range c.nodes {
			n.wall = 0
		}
		c.create(record(3, upper, 1, 2, 3))
		mustPut(t, c.leader(3), keyIn(upper), "v")
		s := state.Merge{Step: state.MergeFreeze, Left: c.leader(2).Record(), Right: c.leader(3).Record()}
		if _, err := c.take(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		s.Step = state.MergeCommit
		if rec, err := c.take(s, time.Minute); kverr.KindOf(err) != kverr.Conflict {
			t.Errorf("merged with times an hour apart: %+v, %v", rec, err)
		}
	})
}

// A watch of either shard ends with all that it had, and goes on in the merged one from there, on
// every replica.
func TestP6_AWatchGoesOnAfterAMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createHalves()
		c.known(2)
		c.known(3)
		keys := map[shardmap.ShardID]string{2: keyIn(lower), 3: keyIn(upper)}
		watches := make(map[shardmap.NodeID]map[shardmap.ShardID]*Watch)
		for id, n := range c.nodes {
			watches[id] = make(map[shardmap.ShardID]*Watch)
			for shard := range keys {
				w, err := n.group(shard).Watch(t.Context(), 0, false)
				if err != nil {
					t.Fatal(err)
				}
				watches[id][shard] = w
			}
		}
		for i := range 5 {
			mustPut(t, c.leader(2), keys[2], fmt.Sprint(i))
			mustPut(t, c.leader(3), keys[3], fmt.Sprint(i))
		}
		c.mergeNow(2, 3)
		for i := range 5 {
			mustPut(t, c.leader(2), keys[2], fmt.Sprint(5+i))
			mustPut(t, c.leader(2), keys[3], fmt.Sprint(5+i))
		}
		c.agree(2)
		for id, of := range watches {
			for shard, w := range of {
				seen := ""
				collect := func(w *Watch) error {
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
				next, err := c.nodes[id].group(2).Watch(t.Context(), w.UpTo(), false)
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
		c := newTestCluster(t, 3)
		tinyLogs(c)
		c.createHalves()
		high := keyIn(upper)
		mustPut(t, c.leader(3), high, "old")
		s := state.Merge{Step: state.MergeFreeze, Left: c.leader(2).Record(), Right: c.leader(3).Record()}
		if _, err := c.take(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.nodes {
			if err := n.store.MergeReady(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		left := c.leader(2)
		away := c.nodes[nodeID(3)]
		if left.store == away.store {
			away = c.nodes[nodeID(2)]
		}
		c.isolate(away.id, true)
		last := away.group(2).Status().LastIndex
		s.Step = state.MergeCommit
		if rec, err := c.take(s, time.Minute); err != nil || rec.Arc != wholeRing {
			t.Fatal(rec, err)
		}
		want := fill(t, c.leader(2, away.id), "after-", 300)
		mustPut(t, c.leader(2, away.id), high, "new")
		cutLogs(c, c.leader(2, away.id), last+1)
		c.isolate(away.id, false)
		c.agree(2)
		if rec := away.group(2).Record(); rec.Arc != wholeRing || len(away.store.Quarantined()) > 0 {
			t.Fatalf("%+v, %+v", rec, away.store.Quarantined())
		}
		if _, runs := away.store.Group(3); runs {
			t.Error("the right shard's replica is still here")
		}
		away.crash()
		away.start()
		c.agree(2)
		for k, v := range want {
			mustGet(t, c.leader(2), k, v)
		}
		mustGet(t, c.leader(2), high, "new")
	})
}

// A replica whose node has lost the right shard's in the middle of a merge, or cannot read it, does not
// guess: it is quarantined, and the others go on.
func TestAReplicaThatCannotFollowAMergeIsQuarantined(t *testing.T) {
	t.Run("lost", func(t *testing.T) {
		testCannotFollow(t, func(t *testing.T, n *testNode, s state.Merge) {
			if err := n.store.Retire(t.Context(), 3, n.group(3).Replica()); err != nil {
				t.Fatal(err)
			}
			if err := n.store.MergeReady(t.Context(), s); kverr.KindOf(err) != kverr.Unavailable {
				t.Errorf("a node without the right shard is ready: %v", err)
			}
		})
	})
	t.Run("damaged", func(t *testing.T) {
		testCannotFollow(t, func(t *testing.T, n *testNode, _ state.Merge) {
			b := n.store.state.NewBatch()
			if err := errors.Join(b.Set(state.AppliedKey(half), []byte{1}), b.Commit(), b.Close()); err != nil {
				t.Fatal(err)
			}
		})
	})
}

func testCannotFollow(t *testing.T, spoil func(*testing.T, *testNode, state.Merge)) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createHalves()
		s := state.Merge{Step: state.MergeFreeze, Left: c.leader(2).Record(), Right: c.leader(3).Record()}
		if _, err := c.take(s, time.Minute); err != nil {
			t.Fatal(err)
		}
		left := c.leader(2)
		n := c.nodes[nodeID(3)]
		if left.store == n.store {
			n = c.nodes[nodeID(2)]
		}
		for _, other := range c.nodes {
			if err := other.store.MergeReady(t.Context(), s); err != nil {
				t.Fatal(err)
			}
		}
		spoil(t, n, s)
		s.Step = state.MergeCommit
		if rec, err := left.Merge(t.Context(), s); err != nil || rec.Arc != wholeRing {
			t.Fatal(rec, err)
		}
		c.await("its replica is quarantined", time.Minute, func() bool { return len(n.store.Quarantined()) >= 1 })
		n.crash()
		n.start()
		if q := n.store.Quarantined(); len(q) == 0 || q[0].Shard != 2 {
			t.Errorf("after a restart: %+v", q)
		}
		mustPut(t, c.leader(2), keyIn(upper), "v")
	})
}

// The log of the right shard has a freeze that had no effect, since its proposer's term was over, before
// the one that counts.
func TestAFreezeOfAnotherTermIsPassedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createHalves()
		right := c.leader(3)
		s := state.Merge{Step: state.MergeFreeze, Term: right.raft.CurrentTerm() - 1, Left: c.leader(2).Record(), Right: right.Record()}
		right.raft.Apply(s.AppendTo(nil), 0)
		c.agree(3)
		if right.Lineage().Frozen() {
			t.Fatal("it had an effect")
		}
		if !c.merge(c.leader(2).Record(), c.leader(3).Record()) {
			t.Fatal("they were not merged")
		}
		c.agree(2)
		for _, n := range c.nodes {
			n.crash()
			n.opts = func(o *Options) {
				o.BeforeApply = func(shard shardmap.ShardID) {
					if shard == 3 {
						time.Sleep(3 * time.Second)
					}
				}
			}
		}
		for _, n := range c.nodes {
			n.start()
		}
		time.Sleep(20 * time.Second)
		for _, n := range c.nodes {
			if q := n.store.Quarantined(); len(q) > 0 {
				t.Errorf("quarantined: %+v", q)
			}
		}
	})
}

// While a merge waits to be applied again after a crash, somebody has the turn of lifecycle for long, as a
// removal does on a full disk (TestARemovalOnAFullDiskEndsWithItsCaller).
func TestAMergeThatWaitsForItsTurnIsNoHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createHalves()
		if !c.merge(c.leader(2).Record(), c.leader(3).Record()) {
			t.Fatal("they were not merged")
		}
		c.agree(2)
		n := c.nodes[nodeID(3)]
		for _, other := range c.nodes {
			other.crash()
		}
		started := make(chan *Store, 1)
		var once sync.Once
		n.opts = func(o *Options) {
			o.BeforeApply = func(shard shardmap.ShardID) {
				if shard == 3 {
					time.Sleep(time.Second)
					return
				}
				once.Do(func() {
					store := <-started
					store.lifecycle <- struct{}{}
					time.AfterFunc(30*time.Second, func() { <-store.lifecycle })
				})
			}
		}
		n.mayDie = true
		for _, other := range c.nodes {
			other.start()
		}
		started <- n.store
		time.Sleep(40 * time.Second)
		select {
		case err := <-n.died:
			t.Error("the process ends:", err)
		default:
		}
	})
}

// The right shard's replica is being restarted in place when the merge is applied again after a crash.
func TestAMergeWaitsForARestartOfTheRightReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createHalves()
		if !c.merge(c.leader(2).Record(), c.leader(3).Record()) {
			t.Fatal("they were not merged")
		}
		c.agree(2)
		n := c.nodes[nodeID(3)]
		for _, other := range c.nodes {
			other.crash()
		}
		started := make(chan *Store, 1)
		var once sync.Once
		n.opts = func(o *Options) {
			o.BeforeApply = func(shard shardmap.ShardID) {
				if shard == 3 {
					time.Sleep(time.Second)
					return
				}
				once.Do(func() {
					store := <-started
					right, _ := store.Group(3)
					go store.restartAfter(right, "a test says so", func() error { time.Sleep(time.Second); return nil })
					for runs := true; runs; _, runs = store.Group(3) {
						time.Sleep(time.Millisecond)
					}
				})
			}
		}
		for _, other := range c.nodes {
			other.start()
		}
		started <- n.store
		time.Sleep(20 * time.Second)
		if q := n.store.Quarantined(); len(q) > 0 {
			t.Errorf("quarantined: %+v", q)
		}
	})
}
