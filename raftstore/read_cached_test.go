package raftstore

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/failpoint"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
)

// wantCached reads a key twice from what is applied, and wants the second answer at once.
func wantCached(t *testing.T, g *Group, key, want string) {
	t.Helper()
	for _, atOnce := range []bool{false, true} {
		done := make(chan struct{}, 1)
		g.Get(&replica.Read{ReadSpec: replica.ReadSpec{Level: replica.Any}, Keys: [][]byte{[]byte(key)}, Deadline: time.Now().Add(time.Second),
			Done: func(values []replica.Value, _ uint64, err error) {
				if err != nil || string(values[0].Data) != want {
					t.Errorf("%s is %+v, %v; want %q", key, values, err, want)
				}
				done <- struct{}{}
			}})
		if atOnce && len(done) == 0 {
			t.Errorf("%s was not answered from the row cache", key)
		}
		<-done
	}
}

func TestR2_CachedRowsFollowWritesAndSplits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.create(record(2, wholeRing, 1))
		g, low, high := c.leader(2), keyIn(lower), keyIn(upper)
		for _, key := range []string{low, high} {
			mustPut(t, g, key, "1")
			wantCached(t, g, key, "1")
		}
		for _, op := range []state.Op{{Kind: state.OpAdd, Key: []byte(high), Delta: 1}, {Kind: state.OpDelete, Key: []byte(low)}} {
			if _, err := do(g, op); err != nil {
				t.Fatal(err)
			}
		}
		wantCached(t, g, high, "2")
		if v, err := get(g, low); err != nil || v.Found {
			t.Errorf("a deleted key: %+v, %v", v, err)
		}
		c.split(2, 3, half)
		if v, err := get(g, high); err != nil || !v.WrongShard {
			t.Errorf("a key that was given away: %+v, %v", v, err)
		}
	})
}

func TestR2_CachedRowsEndWithASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := withTinyLogs(t)
		g, behind := c.leader(2), c.nodes[nodeID(3)]
		mustPut(t, g, "key", "old")
		c.agree(2)
		wantCached(t, behind.group(2), "key", "old")
		c.isolate(behind.id, true)
		mustPut(t, g, "key", "new")
		fill(t, g, "k", 400)
		cutLogs(c, g, 100)
		c.isolate(behind.id, false)
		c.agree(2)
		synctest.Wait() // The sender counts the snapshot only when the answer has arrived.
		if g.store.opts.Network.Stats().SnapshotsSent == 0 {
			t.Error("it caught up without a snapshot: the test shows nothing")
		}
		wantCached(t, behind.group(2), "key", "new")
	})
}

// A view that is opened between a commit and its publication has the new value, and must not pass
// for the old index: the row cache would keep it there, and a split could go unnoticed.
func TestCachedRowsComeFromAViewThatKnowsItsIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		defer c.stop()
		c.create(record(2, wholeRing, 1))
		g := c.leader(2)
		mustPut(t, g, "k", "old")
		before := g.applied.Load()
		var seen state.AppliedState
		c.nodes[nodeID(1)].fail.Hook(func(at failpoint.Name) {
			if at != failpoint.ApplyAfter {
				return
			}
			l, err := g.openLookup()
			if err != nil {
				t.Error(err)
				return
			}
			defer l.close()
			seen = l.applied
		})
		mustPut(t, g, "k", "new")
		synctest.Wait()
		after := g.applied.Load()
		if seen.Index != after.index || seen.LastVersion != after.version {
			t.Errorf("a view of index %d, version %d passed for %d, %d", after.index, after.version, seen.Index, seen.LastVersion)
		}
		if g.viewIsAt(before) || !g.viewIsAt(after) {
			t.Errorf("a view is at the replaced state: %t, at the current one: %t", g.viewIsAt(before), g.viewIsAt(after))
		}
	})
}
