package raftstore

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// prepare locks the key of a leaf, and returns the step that applies it.
func prepare(t *testing.T, g *Group, attempt byte, leaf state.Op) (resolve state.Op) {
	t.Helper()
	id := state.AttemptID{attempt}
	res, err := do(g, state.Op{Kind: state.OpStep, Key: leaf.Key, Txn: &state.Txn{Then: []state.Op{leaf}}, Step: &state.Step{Kind: state.StepPrepare, Attempt: id}})
	if err != nil || res.Verdict != state.Applied {
		t.Fatalf("prepare: %v, %v", res.Verdict, err)
	}
	return state.Op{Kind: state.OpStep, Step: &state.Step{
		Kind: state.StepResolve, Attempt: id, Parts: []state.Part{{Slot: shardmap.SlotOf(leaf.Key), Version: res.Version}}, Branch: state.Branch{Written: 2},
	}}
}

func putOp(key, value string) state.Op {
	return state.Op{Kind: state.OpPut, Key: []byte(key), Value: []byte(value)}
}

func mustDo(t *testing.T, g *Group, op state.Op, want state.Verdict) {
	t.Helper()
	if res, err := do(g, op); err != nil || res.Verdict != want {
		t.Fatalf("operation %d: %v, %v; want %v", op.Kind, res.Verdict, err, want)
	}
}

// wantWaiting gives a read time to be answered, which is less than it waits for a lock.
func wantWaiting(t *testing.T, read <-chan answer) {
	t.Helper()
	select {
	case a := <-read:
		t.Fatalf("the read did not wait: %s, %v", valuesOf(a), a.err)
	case <-time.After(150 * time.Millisecond):
	}
}

func wantValue(t *testing.T, read <-chan answer, want string) {
	t.Helper()
	if a := <-read; a.err != nil || valuesOf(a) != want {
		t.Errorf("the read got %q, %v; want %q", valuesOf(a), a.err, want)
	}
}

var anyReplica = replica.ReadSpec{AnyReplica: true}

func TestTX5_ALinearizableReadWaitsForAWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		for _, reader := range []*Group{g, c.follower(2)} {
			mustPut(t, g, "a", "old")
			wantValue(t, ask(reader, anyReplica, "a", time.Second), "old") // now the row cache has it
			resolve := prepare(t, g, 1, putOp("a", "new"))
			c.agree(2)
			read := ask(reader, anyReplica, "a", time.Second)
			wantWaiting(t, read)
			wantValue(t, ask(reader, replica.ReadSpec{Level: replica.Any}, "a", time.Second), "old")
			mustDo(t, g, resolve, state.Applied)
			next := prepare(t, g, 2, putOp("a", "newer"))
			wantValue(t, read, "new")
			c.agree(2)
			if a := <-ask(reader, anyReplica, "a", time.Second); kverr.KindOf(a.err) != kverr.Overloaded {
				t.Errorf("a read of a key that stays locked got %q, %v", valuesOf(a), a.err)
			}
			mustDo(t, g, next, state.Applied)
		}
		prepare(t, g, 3, state.Op{Kind: state.OpGet, Key: []byte("a")})
		mustGet(t, g, "a", "newer")
	})
}

func TestTX5_AScanWaitsForTheWritersInItsRange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		prepare(t, g, 1, putOp("m", "new"))
		for keys, want := range map[[2]string]kverr.Kind{{"a", "m"}: kverr.None, {"n", ""}: kverr.None, {"m", "n"}: kverr.Overloaded, {"", ""}: kverr.Overloaded} {
			view, err := g.View(t.Context(), replica.ReadSpec{Range: &replica.KeyRange{From: []byte(keys[0]), To: []byte(keys[1])}})
			if kverr.KindOf(err) != want {
				t.Errorf("%q: %v, want %v", keys, err, want)
			}
			if err == nil {
				if view.Close(); !view.Locked["m"] {
					t.Error("the view would let a locked key expire")
				}
			}
		}
	})
}

func TestTX5_LocksSurviveSplitsMergesAndRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.createMembers(record(2, wholeRing, 1, 2, 3))
		key := keyIn(shardmap.Arc{From: shardmap.Slots / 2, To: shardmap.Slots})
		mustPut(t, c.leader(2), key, "old")
		resolve := prepare(t, c.leader(2), 1, putOp(key, "new"))
		wantLocked := func(shard shardmap.ShardID) {
			t.Helper()
			mustDo(t, c.leader(shard), putOp(key, "intruder"), state.Locked)
			wantWaiting(t, ask(c.leader(shard), replica.ReadSpec{}, key, time.Second))
		}
		read := ask(c.leader(2), replica.ReadSpec{}, key, time.Second)
		synctest.Wait()
		c.split(2, 3, shardmap.Slots/2)
		if a := <-read; a.err == nil && !a.values[0].WrongShard {
			t.Errorf("the split let a waiting read see %q", valuesOf(a))
		}
		wantLocked(3)
		c.mergeNow(2, 3)
		wantLocked(2)
		for _, n := range c.all() {
			n.stop()
			n.listen()
		}
		for _, n := range c.all() {
			n.start()
		}
		wantLocked(2)
		mustDo(t, c.leader(2), resolve, state.Applied)
		mustGet(t, c.leader(2), key, "new")
		c.agree(2)
	})
}

func TestTX5_LocksArriveWithASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withTinyLogs(t)
		c.isolate(nodeID(3), true)
		mustPut(t, c.leader(2, nodeID(3)), "a", "old")
		resolve := prepare(t, c.leader(2, nodeID(3)), 1, putOp("a", "new"))
		_, behind := leaveBehind(t, c)
		c.isolate(behind.id, false)
		c.agree(2)
		wantWaiting(t, ask(behind.group(2), anyReplica, "a", time.Second))
		mustDo(t, c.leader(2), putOp("a", "intruder"), state.Locked)
		c.agree(2)
		mustDo(t, c.leader(2), resolve, state.Applied)
		wantValue(t, ask(behind.group(2), anyReplica, "a", time.Second), "new")
	})
}

func TestALockedKeyThatIsDueIsNeitherSweptNorShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		mustDo(t, g, putTTL("{t}a", time.Second), state.Applied)
		mustDo(t, g, putTTL("{t}b", 2*time.Second), state.Applied)
		resolve := prepare(t, g, 1, state.Op{Kind: state.OpGet, Key: []byte("{t}a")})
		c.await("the other key's expiry", 5*time.Second, func() bool { return indexed(t, g) == 1 })
		read := ask(g, replica.ReadSpec{}, "{t}a", time.Second)
		wantWaiting(t, read)
		mustDo(t, g, resolve, state.Applied)
		if a := <-read; a.err != nil || a.values[0].Found {
			t.Errorf("the read got %q, %v", valuesOf(a), a.err)
		}
	})
}

func TestTX6_AShardWithACommittedRecordIsNotInACut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		lower := shardmap.Arc{To: shardmap.Slots / 2}
		c.create(record(2, lower, 1, 2, 3))
		g, key := c.leader(2), []byte(keyIn(lower))
		step := func(kind state.StepKind, parts ...state.Part) state.Op {
			return state.Op{Kind: state.OpStep, Step: &state.Step{Kind: kind, Home: shardmap.SlotOf(key), Parts: parts}}
		}
		canHold := func() bool {
			h, err := g.hold(context.Background(), time.Second)
			if err == nil {
				h.drop()
			}
			return err == nil
		}
		other := state.Part{Slot: lower.To, Version: 1}
		begin, commit := step(state.StepBegin, other), step(state.StepCommit, other)
		begin.Key, begin.Txn, commit.Step.Answer.Verdict = key, &state.Txn{Then: []state.Op{putOp(string(key), "v")}}, state.Applied
		for i, op := range []state.Op{begin, commit, step(state.StepForget)} {
			if mustDo(t, g, op, state.Applied); canHold() == (op.Step == commit.Step) {
				t.Errorf("after step %d, the shard can be held: %t", i, canHold())
			}
		}
	})
}
