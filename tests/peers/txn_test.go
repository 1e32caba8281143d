package main

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

// memoryBank is a system whose accounts are in a map.
type memoryBank struct {
	fake
	mu       sync.Mutex
	accounts map[string][]byte
}

func newMemoryBank() *contender {
	b := &memoryBank{accounts: map[string][]byte{}}
	for i := range hotAccounts {
		b.accounts[key(i)] = make([]byte, balanceBytes)
	}
	return &contender{keys: hotAccounts, system: b}
}

func (b *memoryBank) connect(context.Context) (store, error) { return b, nil }

func (b *memoryBank) getMany(_ context.Context, keys []string) (values [][]byte, _ error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, k := range keys {
		values = append(values, b.accounts[k])
	}
	return values, nil
}

func updateAtomically(ctx context.Context, s store, x, y string, change func(x, y []byte) ([]byte, []byte)) error {
	b := s.(*memoryBank)
	b.mu.Lock()
	b.accounts[x], b.accounts[y] = change(b.accounts[x], b.accounts[y])
	b.mu.Unlock()
	return clock.Sleep(ctx, 30*time.Millisecond)
}

func TestLostUpdatesFailTheTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unvalidated := func(ctx context.Context, s store, x, y string, change func(x, y []byte) ([]byte, []byte)) error {
			old, _ := s.(*memoryBank).getMany(ctx, []string{x, y})
			time.Sleep(time.Millisecond)
			return updateAtomically(ctx, s, x, y, func(_, _ []byte) ([]byte, []byte) { return change(old[0], old[1]) })
		}
		o := options{Rounds: 1, Duration: time.Second, ValueSize: balanceBytes}
		rows, err := o.transferInTurns(t.Context(), []*contender{newMemoryBank(), newMemoryBank()},
			[]updater{updateAtomically, unvalidated}, "transfers", shape{hotCallers, 1})
		if err != nil || rows[0].Error != "" || !strings.HasPrefix(rows[1].Error, "the total changed") {
			t.Fatalf("%+v, %v", rows, err)
		}
	})
}

func TestACommitAfterTheRoundIsNoProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := options{Rounds: 1, Duration: time.Second, ValueSize: balanceBytes}
		starved := make(chan struct{}, 1)
		starved <- struct{}{}
		starveOne := func(ctx context.Context, s store, x, y string, change func(x, y []byte) ([]byte, []byte)) error {
			select {
			case <-starved:
				time.Sleep(o.Duration)
			default:
			}
			return updateAtomically(ctx, s, x, y, change)
		}
		rows, err := o.transferInTurns(t.Context(), []*contender{newMemoryBank()}, []updater{starveOne}, "contention", shape{2, 1})
		if err != nil {
			t.Fatal(err)
		}
		if fewest, most := commitsPerCaller(rows[0]); fewest != 0 || most != 33 {
			t.Errorf("got %d to %d commits per caller, want 0 to 33", fewest, most)
		}
	})
}

func TestTheLowestShareIsThatOfTheWorstRound(t *testing.T) {
	if got := lowestShare(row{Rounds: []result{{ByCaller: []int{3, 3}}, {ByCaller: []int{11, 31}}}}); got != 0.5 {
		t.Errorf("got %v, want 0.5", got)
	}
}
