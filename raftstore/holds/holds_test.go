package holds

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/racebubble"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

func only(key string) []keyrange.Range {
	return []keyrange.Range{{From: key, To: key + "\x00", Slots: shardmap.Arc{To: shardmap.Slots}}}
}

func puts(keys ...string) (ops []state.Op) {
	for _, key := range keys {
		ops = append(ops, state.Op{Kind: state.OpPut, Key: []byte(key)})
	}
	return ops
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestRG5_AHoldWaitsForEarlierWritesAndDelaysLaterOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		var earlier, other, later Write
		table.Enter(&earlier, puts("a"))
		table.Enter(&other, puts("b"))
		h, _ := table.Place("", 7, only("a"))
		if isClosed(h.Drained()) || table.TryEnter(&later, puts("a")) || table.Covers(puts("b")) || !table.Has(7) {
			t.Fatal("the hold does not cover exactly its range")
		}
		awaitedBy := table.Detach(&earlier)
		table.Enter(&earlier, puts("a"))
		if table.Finish(awaitedBy); isClosed(h.Drained()) {
			t.Error("the hold has not waited for a write that met a lock")
		}
		table.Leave(&earlier)
		if !isClosed(h.Drained()) {
			t.Error("the hold waits for an unrelated write")
		}
		if waited := table.Await(&later, puts("a"), time.Millisecond); waited != time.Millisecond || table.Delay() != waited {
			t.Errorf("a write with little time waited for %v", waited)
		}
		time.Sleep(MaxHold)
		if table.Active() || table.Has(7) {
			t.Error("the hold has not expired")
		}
	})
}

// The reader holds the writer's keys in turn, and places each hold before it releases the last.
func TestRG4_AGreedyReaderTakesAQuarterOfTheTime(t *testing.T) {
	for _, length := range []time.Duration{3 * time.Millisecond, 100 * time.Millisecond, MaxHold} {
		synctest.Test(t, func(t *testing.T) {
			const total = 20 * time.Second
			var table Table
			var reader sync.WaitGroup
			keys, end := []string{"a", "b", "c", "d", "e"}, time.Now().Add(total)
			reader.Go(func() {
				for i := 0; time.Now().Before(end); i++ {
					if h, err := table.Place("greedy", 0, only(keys[i%len(keys)])); err == nil {
						time.AfterFunc(length, h.Release)
					}
					time.Sleep(length / 3)
				}
			})
			var waited time.Duration
			for time.Now().Before(end) {
				var w Write
				waited += table.Await(&w, puts(keys...), time.Minute)
				table.Leave(&w)
				time.Sleep(time.Millisecond)
			}
			reader.Wait()
			if waited < total/8 || waited > total/4+MaxHold {
				t.Errorf("holds of %v delayed the writer for %v of %v", length, waited, total)
			}
			if _, err := table.Place("other", 1, only("a")); err != nil {
				t.Errorf("a writer of another user is refused: %v", err)
			}
		})
	}
}

func TestRG4_OnlyTheSameUsersTransactionsWaitForFree(t *testing.T) {
	for user, free := range map[string]bool{"holder": true, "other": false} {
		synctest.Test(t, func(t *testing.T) {
			var table Table
			_, _ = table.Place("holder", 1, only("a"))
			table.Await(&Write{Optimistic: true, Owner: state.OwnerOf(user)}, puts("a"), MaxHold)
			if _, err := table.Place("holder", 2, only("a")); (err == nil) != free {
				t.Errorf("after a transaction of %s: %v", user, err)
			}
		})
	}
}

func TestRG4_HeldRangesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		for user := range maxNodeRanges/maxUserRanges + 1 {
			var first error
			for range maxUserRanges / keyrange.FewRanges {
				_, first = table.Place(fmt.Sprint(user), 0, slices.Repeat(only("a"), 1000))
			}
			_, second := table.Place(fmt.Sprint(user), 0, only("b"))
			if fits := user < maxNodeRanges/maxUserRanges; (first == nil) != fits || !errors.Is(second, kverr.Overloaded) {
				t.Errorf("user %d: %v, then %v", user, first, second)
			}
		}
	})
}

func TestRG5_WritersTakeTurnsAndReadersShareOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q Queue
		var running sync.WaitGroup
		began := time.Now()
		for i, r := range []struct {
			user, key string
			writes    bool
			turn      time.Duration
		}{{"u", "a", false, 0}, {"u", "a", false, 0}, {"u", "a", true, 1}, {"u", "a", true, 2}, {"u", "a", false, 3}, {"u", "b", true, 0}, {"v", "a", true, 0}} {
			running.Go(func() {
				err := q.InTurn(t.Context(), r.user, only(r.key)[0], r.writes, func() error { time.Sleep(time.Second); return nil })
				if took := time.Since(began); err != nil || took != (r.turn+1)*time.Second {
					t.Errorf("request %d ended after %v: %v", i, took, err)
				}
			})
			synctest.Wait()
		}
		running.Wait()
	})
}

func BenchmarkEnterAndLeave(b *testing.B) {
	var table Table
	var w Write
	ops := puts("a")
	for b.Loop() {
		table.TryEnter(&w, ops)
		table.Leave(&w)
	}
}
