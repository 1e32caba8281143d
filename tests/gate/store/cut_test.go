package store

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/views/cut"
	"github.com/ringfort/ringfort/shardmap"
)

// holdAll begins a cut on a node, of a shard that it leads.
func holdAll(t *testing.T, n *storetest.Node, id cut.ID, limit time.Duration) cut.Shard {
	t.Helper()
	shards, err := n.Store.Cuts().Hold(t.Context(), id, cut.ForBackup, limit)
	if err != nil || len(shards) != 1 || shards[0].Err != nil {
		t.Fatalf("%+v, %v", shards, err)
	}
	return shards[0]
}

// readCut is what a cut has of a shard.
func readCut(t *testing.T, n *storetest.Node, id cut.ID, shard shardmap.ShardID) (map[string]string, error) {
	t.Helper()
	keys := make(map[string]string)
	var after []byte
	for {
		p, err := n.Store.Cuts().Read(t.Context(), id, scan.Spec{Shard: shard, After: after}, scan.Bounds{Items: 3, Bytes: 1 << 20, Steps: 1000})
		if err != nil {
			return nil, err
		}
		for _, i := range p.Items {
			keys[string(i.Key)] = string(i.Value)
		}
		if p.Done {
			return keys, nil
		}
		after = p.Last
	}
}

func TestACutIsReadBySlotRangeUntilItsShardIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g, n, id := c.Leader(2), c.Nodes[storetest.NodeID(1)], cut.ID{1}
		storetest.MustPut(t, g, storetest.KeyIn(storetest.LowerHalf), "lower")
		storetest.MustPut(t, g, storetest.KeyIn(storetest.UpperHalf), "upper")
		holdAll(t, n, id, time.Second)
		if err := n.Store.Cuts().Confirm(t.Context(), id, []shardmap.ShardID{2}); err != nil {
			t.Fatal(err)
		}
		read := func(slots shardmap.Arc) (cut.Page, error) {
			return n.Store.Cuts().Read(t.Context(), id, scan.Spec{Shard: 2, Slots: slots}, scan.Bounds{Items: 3, Bytes: 1 << 20, Steps: 1000})
		}
		for _, slots := range []shardmap.Arc{storetest.LowerHalf, storetest.UpperHalf} {
			if p, err := read(slots); err != nil || !p.Done || len(p.Items) != 1 || string(p.Items[0].Key) != storetest.KeyIn(slots) {
				t.Errorf("slots %s: %+v, %v", slots, p, err)
			}
		}
		if _, err := read(shardmap.SystemArc); !errors.Is(err, kverr.Invalid) {
			t.Errorf("slots of another shard: %v", err)
		}
		n.Store.Cuts().Release(id, 2)
		if _, err := read(storetest.LowerHalf); !errors.Is(err, kverr.Invalid) {
			t.Errorf("after the release: %v", err)
		}
		if _, err := n.Store.Cuts().Hold(t.Context(), cut.ID{2}, cut.ForBackup, time.Second); !errors.Is(err, kverr.Conflict) || n.Store.Cuts().Keep(id) != nil {
			t.Errorf("the cut did not outlast its last view: %v", err)
		}
	})
}

// Writes rest until the cut is confirmed, and it has those from before only, whatever becomes of
// them later.
func TestACutIsOneMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		n := c.Nodes[g.Node()]
		want := map[string]string{}
		for i := range 10 {
			key := fmt.Sprint("k", i)
			storetest.MustPut(t, g, key, "before")
			want[key] = "before"
		}
		id := cut.ID{1}
		if s := holdAll(t, n, id, 10*time.Second); s.Record.Arc != storetest.WholeRing || s.Version == 0 {
			t.Errorf("%+v", s)
		}
		late := make(chan error, 1)
		go func() { _, err := storetest.Put(g, "k0", "after"); late <- err }()
		time.Sleep(time.Second)
		select {
		case err := <-late:
			t.Fatalf("a write went on while the cut was made: %v", err)
		default:
		}
		if err := n.Store.Cuts().Confirm(t.Context(), id, []shardmap.ShardID{2}); err != nil {
			t.Fatal(err)
		}
		if err := storetest.Received(t, late); err != nil {
			t.Fatal(err)
		}
		storetest.MustPut(t, g, "new", "after")
		if err := n.Store.Engine().FlushWithin(t.Context()); err != nil {
			t.Fatal(err)
		}
		got, err := readCut(t, n, id, 2)
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%v, %v; want %v", got, err, want)
		}
		if _, err := n.Store.Cuts().Hold(t.Context(), cut.ID{2}, cut.ForBackup, time.Second); !errors.Is(err, kverr.Conflict) {
			t.Errorf("a second cut: %v", err)
		}
		time.Sleep(cut.CutIdle + time.Second)
		if _, err := readCut(t, n, id, 2); !errors.Is(err, kverr.Unavailable) {
			t.Errorf("a minute after the last read: %v", err)
		}
		holdAll(t, n, cut.ID{2}, time.Second)
	})
}

// A leader that was deposed and has not noticed holds its writes in vain: others were acknowledged.
func TestACutOfADeposedLeaderIsNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		n := c.Nodes[storetest.NodeID(1)]
		n.Stop()
		n.Tune = func(o *raftstore.Options) { o.ElectionTimeout = 30 * time.Second }
		n.Start()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		old := c.Leader(2)
		if old.Node() != n.ID {
			t.Fatal("the test needs node 1 to lead")
		}
		storetest.MustPut(t, old, "a", "1")
		c.DropAllButRounds(n.ID)
		storetest.MustPut(t, c.Leader(2, n.ID), "a", "2")
		if !old.Status().Ready {
			t.Fatal("the old leader has noticed; the scenario proves nothing")
		}
		holdAll(t, n, cut.ID{1}, 5*time.Second)
		if err := n.Store.Cuts().Confirm(t.Context(), cut.ID{1}, []shardmap.ShardID{2}); err == nil {
			t.Error("a cut without an acknowledged write was confirmed")
		}
	})
}

// What a cut does not have may have been acknowledged once its writes went on, or its slots went
// elsewhere.
func TestACutThatCameTooLateIsNone(t *testing.T) {
	for name, meanwhile := range map[string]func(c *storetest.Cluster, g *group.Group){
		"writes went on": func(c *storetest.Cluster, g *group.Group) { storetest.MustPut(c.T, g, "a", "2") }, // it waits for the end of the hold
		"split":          func(c *storetest.Cluster, g *group.Group) { c.Split(2, 3, 8000) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 3)
				c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
				g := c.Leader(2)
				n := c.Nodes[g.Node()]
				storetest.MustPut(t, g, "a", "1")
				holdAll(t, n, cut.ID{1}, 3*time.Second)
				meanwhile(c, g)
				if err := n.Store.Cuts().Confirm(t.Context(), cut.ID{1}, []shardmap.ShardID{2}); !errors.Is(err, kverr.Unavailable) {
					t.Errorf("confirmed: %v", err)
				}
				if _, err := n.Store.Cuts().Hold(t.Context(), cut.ID{2}, cut.ForBackup, time.Second); err != nil {
					t.Errorf("the first cut is still there: %v", err)
				}
			})
		})
	}
}

// Who gives a cut up that is still being made waits for the writes under way, and time goes on.
func TestACutIsGivenUpWhileItIsMade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g := c.Leader(2)
		n := c.Nodes[g.Node()]
		c.Isolate(n.ID, true)
		go func() { _, _ = storetest.Put(g, "a", "1") }() // nobody else gets it
		synctest.Wait()
		made := make(chan error, 1)
		go func() {
			_, err := n.Store.Cuts().Hold(t.Context(), cut.ID{1}, cut.ForBackup, 300*time.Millisecond)
			made <- err
		}()
		synctest.Wait()
		n.Store.Cuts().End(cut.ID{1})
		if err := storetest.Received(t, made); err != nil {
			t.Error(err)
		}
		if _, err := n.Store.Cuts().Hold(t.Context(), cut.ID{2}, cut.ForBackup, time.Millisecond); err != nil {
			t.Errorf("the first cut is still there: %v", err)
		}
	})
}

func TestTX6_AShardWithACommittedRecordIsNotInACut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		lower := shardmap.Arc{To: shardmap.Slots / 2}
		c.Create(storetest.Record(2, lower, 1, 2, 3))
		g, key := c.Leader(2), []byte(storetest.KeyIn(lower))
		step := func(kind state.StepKind, parts ...state.Part) state.Op {
			return state.Op{Kind: state.OpStep, Step: &state.Step{Kind: kind, Home: shardmap.SlotOf(key), Parts: parts}}
		}
		canHold := func() bool {
			h, err := g.Writes().Hold(context.Background(), time.Second)
			if err == nil {
				h.Drop()
			}
			return err == nil
		}
		other := state.Part{Slot: lower.To, Version: 1}
		begin, commit := step(state.StepBegin, other), step(state.StepCommit, other)
		begin.Key, begin.Txn, commit.Step.Answer.Verdict = key, &state.Txn{Then: []state.Op{storetest.PutOp(string(key), "v")}}, state.Applied
		for i, op := range []state.Op{begin, commit, step(state.StepForget)} {
			if storetest.MustDo(t, g, op, state.Applied); canHold() == (op.Step == commit.Step) {
				t.Errorf("after step %d, the shard can be held: %t", i, canHold())
			}
		}
	})
}
