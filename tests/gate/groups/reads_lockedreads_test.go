package groups

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/shardmap"
)

var anyReplica = replica.ReadSpec{AnyReplica: true}

func TestTX5_ALinearizableReadWaitsForAWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		for _, reader := range []*group.Group{g, c.Follower(2)} {
			storetest.MustPut(t, g, "a", "old")
			storetest.WantValue(t, storetest.Ask(reader, anyReplica, "a", time.Second), "old") // now the row cache has it
			resolve := storetest.Prepare(t, g, 1, storetest.PutOp("a", "new"))
			c.Agree(2)
			read := storetest.Ask(reader, anyReplica, "a", time.Second)
			storetest.WantWaiting(t, read)
			storetest.WantValue(t, storetest.Ask(reader, replica.ReadSpec{Level: replica.Any}, "a", time.Second), "old")
			storetest.MustDo(t, g, resolve, state.Applied)
			next := storetest.Prepare(t, g, 2, storetest.PutOp("a", "newer"))
			storetest.WantValue(t, read, "new")
			c.Agree(2)
			if a := <-storetest.Ask(reader, anyReplica, "a", time.Second); kverr.KindOf(a.Err) != kverr.Overloaded {
				t.Errorf("a read of a key that stays locked got %q, %v", storetest.ValuesOf(a), a.Err)
			}
			storetest.MustDo(t, g, next, state.Applied)
		}
		storetest.Prepare(t, g, 3, state.Op{Kind: state.OpGet, Key: []byte("a")})
		storetest.MustGet(t, g, "a", "newer")
	})
}

func TestTX5_AScanWaitsForTheWritersInItsRange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.Prepare(t, g, 1, storetest.PutOp("m", "new"))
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
		c := storetest.NewCluster(t, 3)
		c.CreateMembers(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		key := storetest.KeyIn(shardmap.Arc{From: shardmap.Slots / 2, To: shardmap.Slots})
		storetest.MustPut(t, c.Leader(2), key, "old")
		resolve := storetest.Prepare(t, c.Leader(2), 1, storetest.PutOp(key, "new"))
		wantLocked := func(shard shardmap.ShardID) {
			t.Helper()
			storetest.MustDo(t, c.Leader(shard), storetest.PutOp(key, "intruder"), state.Locked)
			storetest.WantWaiting(t, storetest.Ask(c.Leader(shard), replica.ReadSpec{}, key, time.Second))
		}
		read := storetest.Ask(c.Leader(2), replica.ReadSpec{}, key, time.Second)
		synctest.Wait()
		c.Split(2, 3, shardmap.Slots/2)
		if a := <-read; a.Err == nil && !a.Values[0].WrongShard {
			t.Errorf("the split let a waiting read see %q", storetest.ValuesOf(a))
		}
		wantLocked(3)
		c.MergeNow(2, 3)
		wantLocked(2)
		for _, n := range c.All() {
			n.Stop()
			n.Listen()
		}
		for _, n := range c.All() {
			n.Start()
		}
		wantLocked(2)
		storetest.MustDo(t, c.Leader(2), resolve, state.Applied)
		storetest.MustGet(t, c.Leader(2), key, "new")
		c.Agree(2)
	})
}

func TestTX5_LocksArriveWithASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		c.Isolate(storetest.NodeID(3), true)
		storetest.MustPut(t, c.Leader(2, storetest.NodeID(3)), "a", "old")
		resolve := storetest.Prepare(t, c.Leader(2, storetest.NodeID(3)), 1, storetest.PutOp("a", "new"))
		_, behind := storetest.LeaveBehind(t, c)
		c.Isolate(behind.ID, false)
		c.Agree(2)
		storetest.WantWaiting(t, storetest.Ask(behind.Group(2), anyReplica, "a", time.Second))
		storetest.MustDo(t, c.Leader(2), storetest.PutOp("a", "intruder"), state.Locked)
		c.Agree(2)
		storetest.MustDo(t, c.Leader(2), resolve, state.Applied)
		storetest.WantValue(t, storetest.Ask(behind.Group(2), anyReplica, "a", time.Second), "new")
	})
}

func TestALockedKeyThatIsDueIsNeitherSweptNorShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		storetest.MustDo(t, g, storetest.PutTTL("{t}a", time.Second), state.Applied)
		storetest.MustDo(t, g, storetest.PutTTL("{t}b", 2*time.Second), state.Applied)
		resolve := storetest.Prepare(t, g, 1, state.Op{Kind: state.OpGet, Key: []byte("{t}a")})
		c.Await("the other key's expiry", 5*time.Second, func() bool { return storetest.CountDeadlines(t, g) == 1 })
		read := storetest.Ask(g, replica.ReadSpec{}, "{t}a", time.Second)
		storetest.WantWaiting(t, read)
		storetest.MustDo(t, g, resolve, state.Applied)
		if a := <-read; a.Err != nil || a.Values[0].Found {
			t.Errorf("the read got %q, %v", storetest.ValuesOf(a), a.Err)
		}
	})
}
