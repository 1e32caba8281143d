package groups

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

// wantCached reads a key twice from what is applied, and wants the second answer at once.
func wantCached(t *testing.T, g *group.Group, key, want string) {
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
		c := storetest.NewCluster(t, 1)
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g, low, high := c.Leader(2), storetest.KeyIn(storetest.Lower), storetest.KeyIn(storetest.Upper)
		for _, key := range []string{low, high} {
			storetest.MustPut(t, g, key, "1")
			wantCached(t, g, key, "1")
		}
		for _, op := range []state.Op{{Kind: state.OpAdd, Key: []byte(high), Delta: 1}, {Kind: state.OpDelete, Key: []byte(low)}} {
			if _, err := storetest.Do(g, op); err != nil {
				t.Fatal(err)
			}
		}
		wantCached(t, g, high, "2")
		if v, err := storetest.Get(g, low); err != nil || v.Found {
			t.Errorf("a deleted key: %+v, %v", v, err)
		}
		c.Split(2, 3, storetest.Half)
		if v, err := storetest.Get(g, high); err != nil || !v.WrongShard {
			t.Errorf("a key that was given away: %+v, %v", v, err)
		}
	})
}

func TestR2_CachedRowsEndWithASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.WithTinyLogs(t)
		g, behind := c.Leader(2), c.Nodes[storetest.NodeID(3)]
		storetest.MustPut(t, g, "key", "old")
		c.Agree(2)
		wantCached(t, behind.Group(2), "key", "old")
		c.Isolate(behind.ID, true)
		storetest.MustPut(t, g, "key", "new")
		storetest.Fill(t, g, "k", 400)
		storetest.CutLogs(c, g, 100)
		c.Isolate(behind.ID, false)
		c.Agree(2)
		synctest.Wait() // The sender counts the snapshot only when the answer has arrived.
		if storetest.StoreOf(g).Options().Network.Stats().SnapshotsSent == 0 {
			t.Error("it caught up without a snapshot: the test shows nothing")
		}
		wantCached(t, behind.Group(2), "key", "new")
	})
}
