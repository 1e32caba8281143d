package groups

import (
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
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

// wantRow wants a key answered from the row cache, and exactly as from the database.
func wantRow(t *testing.T, g *group.Group, key string) replica.Value {
	t.Helper()
	applied := replica.ReadSpec{Level: replica.Any}
	if _, known := g.Applied().Rows().Get(g.Applied().Current().Index, []byte(key)); !known {
		t.Fatalf("the write has not left %s in the row cache", key)
	}
	written := <-storetest.Ask(g, applied, key, time.Second)
	g.Applied().Rows().Reset(g.Applied().Current().Index)
	stored := <-storetest.Ask(g, applied, key, time.Second)
	again := storetest.Ask(g, applied, key, time.Second)
	if len(again) == 0 {
		t.Errorf("%s was not answered from the row cache", key)
	}
	read := <-again
	if stored.Err != nil || !reflect.DeepEqual(written.Values, stored.Values) || !reflect.DeepEqual(read.Values, stored.Values) {
		t.Fatalf("%s is stored as %+v, and cached as %+v and %+v", key, stored, written, read)
	}
	return stored.Values[0]
}

func TestR8_CachedRowsFollowTTLsAndOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hour = uint64(time.Hour / time.Microsecond)
		c := storetest.NewCluster(t, 3)
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		g, key := c.Leader(2), []byte("key")
		for i, step := range []struct {
			op                 state.Op
			expires, ephemeral bool
		}{
			{state.Op{Kind: state.OpPut, Value: []byte("1"), Expiry: state.ExpireAfter, TTL: hour}, true, false},
			{state.Op{Kind: state.OpExpire, Expiry: state.ExpireAfter, TTL: 2 * hour}, true, false},
			{state.Op{Kind: state.OpAdd, Delta: 1}, true, false},
			{state.Op{Kind: state.OpPut, Value: make([]byte, 8000), Expiry: state.KeepExpiry}, true, false},
			{state.Op{Kind: state.OpExpire}, false, false},
			{state.Op{Kind: state.OpPut, Value: []byte("1"), Expiry: state.WithOwner, TTL: 2e6, KeyOwner: &state.KeyOwner{ID: [16]byte{1}}}, false, true},
			{state.Op{Kind: state.OpPut, Value: []byte("2"), Expiry: state.KeepExpiry}, false, true},
			{state.Op{Kind: state.OpPut, Value: []byte("3")}, false, false},
			{state.Op{Kind: state.OpPut, Value: []byte("4"), Expiry: state.WithOwner, TTL: 2e6, KeyOwner: &state.KeyOwner{ID: [16]byte{1}}}, false, true},
		} {
			step.op.Key = key
			storetest.MustDo(t, g, step.op, state.Applied)
			c.Agree(2)
			for _, n := range c.Nodes {
				if v := wantRow(t, n.Group(2), "key"); (v.Expires != 0) != step.expires || v.Ephemeral != step.ephemeral {
					t.Errorf("step %d leaves %+v", i, v)
				}
			}
			// A commit that requires the key's absence must not be refused for a key that it may find expired.
			if _, known := g.CachedVersion(key); known == step.expires {
				t.Errorf("step %d: the version is known: %t", i, known)
			}
		}
		c.Await("the eviction of the key, whose owner is silent", time.Minute, func() bool {
			return !slices.ContainsFunc(c.All(), func(n *storetest.Node) bool {
				a := <-storetest.Ask(n.Group(2), replica.ReadSpec{Level: replica.Any}, "key", time.Second)
				return a.Err != nil || a.Values[0].Found
			})
		})
	})
}

func TestR8_CachedRowsAreDueLikeStoredOnesAtEveryLevel(t *testing.T) {
	for name, read := range map[string]struct {
		spec                 replica.ReadSpec
		onLeader, onFollower string
	}{
		"linearizable": {replica.ReadSpec{}, "absent", "refused"},
		"any replica":  {replica.ReadSpec{AnyReplica: true}, "absent", "refused"},
		"spread":       {replica.ReadSpec{Spread: true, MaxLag: time.Second}, "absent", "refused"},
		"session":      {replica.ReadSpec{Level: replica.Session}, "found", "found"},
		"bounded":      {replica.ReadSpec{Level: replica.BoundedStale, MaxAge: time.Hour}, "found", "found"},
		"any":          {replica.ReadSpec{Level: replica.Any}, "found", "found"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := storetest.NewCluster(t, 3)
				c.LeaveSweepsToReads()
				c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
				leader := c.Leader(2)
				for g, want := range map[*group.Group]string{leader: read.onLeader, c.Follower(2): read.onFollower} {
					for _, cached := range []bool{false, true} {
						storetest.MustDo(t, leader, storetest.PutTTL("key", time.Minute), state.Applied)
						c.Agree(2)
						wantRow(t, g, "key")
						time.Sleep(time.Minute + time.Second)
						if !cached {
							g.Applied().Rows().Reset(g.Applied().Current().Index)
						}
						if got := outcomeOf(<-storetest.Ask(g, read.spec, "key", time.Second)); got != want {
							t.Errorf("leader %t, cached %t: the due key is %s, want %s", g == leader, cached, got, want)
						}
					}
				}
			})
		})
	}
}

func outcomeOf(a storetest.Answer) string {
	switch {
	case kverr.KindOf(a.Err) == kverr.NotLeader:
		return "refused"
	case a.Err != nil:
		return a.Err.Error()
	case a.Values[0].Found:
		return "found"
	}
	return "absent"
}
