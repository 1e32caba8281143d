package groups

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storetest"
)

const month = 30 * 24 * time.Hour

// writeSessions applies an operation to 1,200 keys, of which one slot has more than a step of the audit reads.
func writeSessions(t *testing.T, g *group.Group, opOn func(key string) state.Op) (keys int) {
	t.Helper()
	var ops []state.Op
	for i := range 600 {
		ops = append(ops, opOn(fmt.Sprint("session/", i)), opOn(fmt.Sprint("{session}/", i)))
	}
	done := make(chan error, 1)
	g.Propose(&replica.Write{Ops: ops, Deadline: time.Now().Add(time.Minute), Done: func(_ []state.Result, _ uint64, err error) { done <- err }})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Millisecond) // so that the next expiration times differ
	return len(ops)
}

func refresh(key string) state.Op { return storetest.PutTTL(key, month) }

func TestRS8_TheExpirationIndexFollowsTheLiveKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 3)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1, 2, 3))
		wantEntries := func(when string, want int) {
			t.Helper()
			time.Sleep(80 * time.Second)
			if got := storetest.CountDeadlines(t, c.Leader(2)); got != want {
				t.Fatalf("%s, the index has %d entries, want %d", when, got, want)
			}
			c.Agree(2)
		}
		var keys int
		for range 10 {
			keys = writeSessions(t, c.Leader(2), refresh)
		}
		wantEntries("after ten refreshes", keys)
		writeSessions(t, c.Leader(2), func(key string) state.Op { return state.Op{Kind: state.OpDelete, Key: []byte(key)} })
		wantEntries("without keys", 0)
	})
}

func TestRS8_ALateUnindexKeepsTheCurrentEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		first := g.Role().ShardNow() + uint64(month.Microseconds())
		until := func(at uint64) state.Op {
			return state.Op{Kind: state.OpPut, Key: []byte("k"), Expiry: state.ExpireAt, TTL: at}
		}
		for _, op := range []state.Op{until(first), until(first + 1), until(first), state.Unindex([]byte("k"), []uint64{first, first + 1})} {
			if res, err := storetest.Do(g, op); err != nil || res.Verdict != state.Applied {
				t.Fatal(res, err)
			}
		}
		if got := storetest.CountDeadlines(t, g); got != 1 {
			t.Errorf("the index has %d entries for one key with a TTL", got)
		}
	})
}

func TestMT4_ACompactionWaitsForStaleIndexEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		defer c.Stop()
		c.Create(storetest.Record(2, storetest.WholeRing, 1))
		g := c.Leader(2)
		writeSessions(t, g, refresh)
		keys := writeSessions(t, g, refresh)
		result, err := storetest.StoreOf(g).Compact(t.Context(), func(_, _ uint64) {})
		if got := storetest.CountDeadlines(t, g); got != keys || err != nil || len(result.Warnings) > 0 {
			t.Errorf("%d keys have %d entries; the warnings are %q, and the error is %v", keys, got, result.Warnings, err)
		}
	})
}
