package holds

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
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
		h, _ := table.Place(NewRequest("", 7, only("a")))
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
					if h, err := table.Place(NewRequest("greedy", 0, only(keys[i%len(keys)]))); err == nil {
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
			if _, err := table.Place(NewRequest("other", 1, only("a"))); err != nil {
				t.Errorf("a writer of another user is refused: %v", err)
			}
		})
	}
}

func TestRG4_OnlyTheSameUsersTransactionsWaitForFree(t *testing.T) {
	for user, free := range map[string]bool{"holder": true, "other": false} {
		synctest.Test(t, func(t *testing.T) {
			var table Table
			_, _ = table.Place(NewRequest("holder", 1, only("a")))
			table.Await(&Write{Optimistic: true, Owner: state.OwnerOf(user)}, puts("a"), MaxHold)
			if _, err := table.Place(NewRequest("holder", 2, only("a"))); (err == nil) != free {
				t.Errorf("after a transaction of %s: %v", user, err)
			}
		})
	}
}

// manyKeys returns single keys with a prefix.
func manyKeys(prefix string, n int) (ranges []keyrange.Range) {
	for i := range n {
		ranges = append(ranges, only(fmt.Sprintf("%s%05d", prefix, i))...)
	}
	return ranges
}

func TestRG4_HeldRangesAreBounded(t *testing.T) {
	for name, c := range map[string]struct {
		ranges  []keyrange.Range
		perUser int
	}{
		"one key":               {only("a"), 256},
		"70 keys":               {manyKeys("a", 70), 128},
		"15,000 keys":           {manyKeys("a", 15000), 7},
		"64 overlapping ranges": {slices.Repeat(only("a"), 64), 14},
		"long bounds":           {manyKeys(strings.Repeat("a", 4<<10), 600), 4},
	} {
		synctest.Test(t, func(t *testing.T) {
			var table Table
			total := 0
			for user := range 20 {
				r := NewRequest(fmt.Sprint(user), 0, c.ranges)
				placed := 0
				_, err := table.Place(r)
				for ; err == nil && placed <= c.perUser; _, err = table.Place(r) {
					placed++
				}
				if !errors.Is(err, kverr.Overloaded) || user == 0 && placed != c.perUser {
					t.Fatalf("%s: user %d has placed %d holds: %v", name, user, placed, err)
				}
				total += placed
			}
			if total < 4*c.perUser || total >= 5*c.perUser {
				t.Errorf("%s: all users have placed %d holds", name, total)
			}
		})
	}
}

func TestRG4_SlotsAreIgnoredOnlyIfManyRangesOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		elsewhere := only("a")
		elsewhere[0].Slots = shardmap.Arc{To: 1}
		for want, ranges := range map[bool][]keyrange.Range{false: append(manyKeys("b", 100), elsewhere...), true: slices.Repeat(elsewhere, 65)} {
			var table Table
			if _, err := table.Place(NewRequest("", 0, ranges)); err != nil || table.Covers(puts("a")) != want {
				t.Errorf("with %d ranges, covering a key in another slot is not %t: %v", len(ranges), want, err)
			}
		}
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

// BenchmarkEnterBesideHolds measures a write that no hold covers, in the middle of each hold's keys.
func BenchmarkEnterBesideHolds(b *testing.B) {
	for _, c := range []struct{ holds, keys int }{{64, 70}, {1024, 1}, {512, 70}} {
		b.Run(fmt.Sprintf("%d holds of %d keys", c.holds, c.keys), func(b *testing.B) {
			var table Table
			for i := range c.holds {
				h, err := table.Place(NewRequest(fmt.Sprint(i), 0, manyKeys("a", c.keys)))
				if err != nil {
					b.Fatal(err)
				}
				h.expiry.Stop()
			}
			var w Write
			ops := puts("a00000x")
			for b.Loop() {
				table.TryEnter(&w, ops)
				table.Leave(&w)
			}
		})
	}
}

func TestRG4_HoldsDelayExpirationsTogetherAndNotForLong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		place := func(user string) (*Hold, error) {
			r := NewRequest(user, 1, only(user))
			r.DelaysExpiration = true
			return table.Place(r)
		}
		delay := func() time.Duration { return table.ExpirationDelay(shardmap.Arc{To: 1}) }
		first, _ := place("a")
		time.Sleep(maxJoinDelay)
		second, _ := place("b")
		first.Release()
		if got := delay(); got != maxJoinDelay {
			t.Errorf("after the first hold, the delay is %v", got)
		}
		time.Sleep(time.Millisecond)
		if _, err := place("c"); !errors.Is(err, kverr.Overloaded) {
			t.Errorf("a late hold has got %v", err)
		}
		second.Release()
		third, err := place("c")
		if err != nil || delay() != 0 {
			t.Fatalf("after a break, the delay is %v: %v", delay(), err)
		}
		third.Release()
	})
}
