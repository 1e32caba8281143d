package raftstore

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// holdAll begins a cut on a node, of a shard that it leads.
func holdAll(t *testing.T, n *testNode, id CutID, limit time.Duration) CutShard {
	t.Helper()
	shards, err := n.store.HoldCut(t.Context(), id, ForBackup, limit)
	if err != nil || len(shards) != 1 || shards[0].Err != nil {
		t.Fatalf("%+v, %v", shards, err)
	}
	return shards[0]
}

// readCut is what a cut has of a shard.
func readCut(t *testing.T, n *testNode, id CutID, shard shardmap.ShardID) (map[string]string, error) {
	t.Helper()
	keys := make(map[string]string)
	var after []byte
	for {
		p, err := n.store.ReadCut(t.Context(), id, scan.Spec{Shard: shard, After: after}, scan.Bounds{Items: 3, Bytes: 1 << 20, Steps: 1000})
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
		c := newTestCluster(t, 1)
		c.create(record(2, wholeRing, 1))
		g, n, id := c.leader(2), c.nodes[nodeID(1)], CutID{1}
		mustPut(t, g, keyIn(lowerHalf), "lower")
		mustPut(t, g, keyIn(upperHalf), "upper")
		holdAll(t, n, id, time.Second)
		if err := n.store.ConfirmCut(t.Context(), id, []shardmap.ShardID{2}); err != nil {
			t.Fatal(err)
		}
		read := func(slots shardmap.Arc) (CutPage, error) {
			return n.store.ReadCut(t.Context(), id, scan.Spec{Shard: 2, Slots: slots}, scan.Bounds{Items: 3, Bytes: 1 << 20, Steps: 1000})
		}
		for _, slots := range []shardmap.Arc{lowerHalf, upperHalf} {
			if p, err := read(slots); err != nil || !p.Done || len(p.Items) != 1 || string(p.Items[0].Key) != keyIn(slots) {
				t.Errorf("slots %s: %+v, %v", slots, p, err)
			}
		}
		if _, err := read(shardmap.SystemArc); !errors.Is(err, kverr.Invalid) {
			t.Errorf("slots of another shard: %v", err)
		}
		n.store.ReleaseCut(id, 2)
		if _, err := read(lowerHalf); !errors.Is(err, kverr.Invalid) {
			t.Errorf("after the release: %v", err)
		}
		if _, err := n.store.HoldCut(t.Context(), CutID{2}, ForBackup, time.Second); !errors.Is(err, kverr.Conflict) || n.store.KeepCut(id) != nil {
			t.Errorf("the cut did not outlast its last view: %v", err)
		}
	})
}

// Writes rest until the cut is confirmed, and it has those from before only, whatever becomes of
// them later.
func TestACutIsOneMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		n := c.nodes[g.store.opts.Self]
		want := map[string]string{}
		for i := range 10 {
			key := fmt.Sprint("k", i)
			mustPut(t, g, key, "before")
			want[key] = "before"
		}
		id := CutID{1}
		if s := holdAll(t, n, id, 10*time.Second); s.Record.Arc != wholeRing || s.Version == 0 {
			t.Errorf("%+v", s)
		}
		late := make(chan error, 1)
		go func() { _, err := put(g, "k0", "after"); late <- err }()
		time.Sleep(time.Second)
		select {
		case err := <-late:
			t.Fatalf("a write went on while the cut was made: %v", err)
		default:
		}
		if err := n.store.ConfirmCut(t.Context(), id, []shardmap.ShardID{2}); err != nil {
			t.Fatal(err)
		}
		if err := received(t, late); err != nil {
			t.Fatal(err)
		}
		mustPut(t, g, "new", "after")
		if err := n.store.flushWithin(t.Context()); err != nil {
			t.Fatal(err)
		}
		got, err := readCut(t, n, id, 2)
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%v, %v; want %v", got, err, want)
		}
		if _, err := n.store.HoldCut(t.Context(), CutID{2}, ForBackup, time.Second); !errors.Is(err, kverr.Conflict) {
			t.Errorf("a second cut: %v", err)
		}
		time.Sleep(cutIdle + time.Second)
		if _, err := readCut(t, n, id, 2); !errors.Is(err, kverr.Unavailable) {
			t.Errorf("a minute after the last read: %v", err)
		}
		holdAll(t, n, CutID{2}, time.Second)
	})
}

// A leader that was deposed and has not noticed holds its writes in vain: others were acknowledged.
func TestACutOfADeposedLeaderIsNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		n := c.nodes[nodeID(1)]
		n.stop()
		n.opts = func(o *Options) { o.ElectionTimeout = 30 * time.Second }
		n.start()
		c.create(record(2, wholeRing, 1, 2, 3))
		old := c.leader(2)
		if old.store.opts.Self != n.id {
			t.Fatal("the test needs node 1 to lead")
		}
		mustPut(t, old, "a", "1")
		c.dropAllButRounds(n.id)
		mustPut(t, c.leader(2, n.id), "a", "2")
		if !old.Status().Ready {
			t.Fatal("the old leader has noticed; the scenario proves nothing")
		}
		holdAll(t, n, CutID{1}, 5*time.Second)
		if err := n.store.ConfirmCut(t.Context(), CutID{1}, []shardmap.ShardID{2}); err == nil {
			t.Error("a cut without an acknowledged write was confirmed")
		}
	})
}

// What a cut does not have may have been acknowledged once its writes went on, or its slots went
// elsewhere.
func TestACutThatCameTooLateIsNone(t *testing.T) {
	for name, meanwhile := range map[string]func(c *testCluster, g *Group){
		"writes went on": func(c *testCluster, g *Group) { mustPut(c.t, g, "a", "2") }, // it waits for the end of the hold
		"split":          func(c *testCluster, g *Group) { c.split(2, 3, 8000) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTestCluster(t, 3)
				c.create(record(2, wholeRing, 1, 2, 3))
				g := c.leader(2)
				n := c.nodes[g.store.opts.Self]
				mustPut(t, g, "a", "1")
				holdAll(t, n, CutID{1}, 3*time.Second)
				meanwhile(c, g)
				if err := n.store.ConfirmCut(t.Context(), CutID{1}, []shardmap.ShardID{2}); !errors.Is(err, kverr.Unavailable) {
					t.Errorf("confirmed: %v", err)
				}
				if _, err := n.store.HoldCut(t.Context(), CutID{2}, ForBackup, time.Second); err != nil {
					t.Errorf("the first cut is still there: %v", err)
				}
			})
		})
	}
}

// Who gives a cut up that is still being made waits for the writes under way, and time goes on.
func TestACutIsGivenUpWhileItIsMade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.create(record(2, wholeRing, 1, 2, 3))
		g := c.leader(2)
		n := c.nodes[g.store.opts.Self]
		c.isolate(n.id, true)
		go func() { _, _ = put(g, "a", "1") }() // nobody else gets it
		synctest.Wait()
		made := make(chan error, 1)
		go func() { _, err := n.store.HoldCut(t.Context(), CutID{1}, ForBackup, 300*time.Millisecond); made <- err }()
		synctest.Wait()
		n.store.EndCut(CutID{1})
		if err := received(t, made); err != nil {
			t.Error(err)
		}
		if _, err := n.store.HoldCut(t.Context(), CutID{2}, ForBackup, time.Millisecond); err != nil {
			t.Errorf("the first cut is still there: %v", err)
		}
	})
}
