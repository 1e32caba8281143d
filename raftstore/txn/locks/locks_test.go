package locks

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

var key = []byte("k")

func newTable() *Table {
	began := time.Now()
	now := func() time.Duration { return time.Since(began) }
	return NewMonitor(now, func(shardmap.Slot) shardmap.ShardID { return 7 }).NewTable(nil)
}

func intent(kind state.OpKind, key []byte) []*state.Intent {
	return []*state.Intent{{Txn: state.Txn{Then: []state.Op{{Kind: kind, Key: key}}}}}
}

func quiet() {}

func TestARecordThatReturnsWithinABatchStays(t *testing.T) {
	table, first, second := newTable(), []*state.TxnRecord{{}}, []*state.TxnRecord{{}}
	table.Update(state.LockChanges{Recorded: first}, quiet)
	table.Update(state.LockChanges{Forgotten: first, Recorded: second}, quiet)
	if got := table.Records(); !slices.Equal(got, second) {
		t.Errorf("recovery would find the records %v, want %v", got, second)
	}
}

// A reader that still sees the old state needs the old lock, and one that sees the new state the new lock.
func TestBothLocksShowWhileABatchIsPublished(t *testing.T) {
	table, writer, reader := newTable(), intent(state.OpPut, key), intent(state.OpGet, key)
	table.Update(state.LockChanges{Locked: writer}, quiet)
	table.Update(state.LockChanges{Locked: reader, Unlocked: writer}, func() {
		if writers, holders := table.Writers(key), table.Holders([]state.Op{{Key: key}}); len(writers) != 1 || len(holders) != 2 {
			t.Errorf("there are %d writers and %d holders", len(writers), len(holders))
		}
	})
	if len(table.Writers(key)) != 0 || len(table.monitor.Busy()) != 1 {
		t.Errorf("afterwards there are %+v", table.Stats())
	}
	if table.Update(state.LockChanges{Unlocked: reader}, quiet); table.Busy() || len(table.monitor.Busy()) != 0 {
		t.Errorf("at the end there are %+v", table.Stats())
	}
}

func TestWaitersAreCalledInOrderWhenAllTheirLocksAreGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, other := newTable(), []byte("other")
		first, second := intent(state.OpPut, key), intent(state.OpPut, other)
		table.Update(state.LockChanges{Locked: slices.Concat(first, second)}, quiet)
		var called []int
		found := table.Writers(key)
		await := func(n int, locks []*Lock) {
			table.Await(locks, time.Now().Add(time.Hour), func(err error) {
				if called = append(called, n); err != nil {
					t.Errorf("waiter %d: %v", n, err)
				}
			})
		}
		await(4, table.Writers(key, other, key))
		await(1, found)
		await(2, found)
		table.Update(state.LockChanges{Unlocked: first, Locked: intent(state.OpPut, key)}, quiet)
		await(3, found) // it has ended since it was found
		table.Update(state.LockChanges{Unlocked: second}, quiet)
		if !slices.Equal(called, []int{1, 2, 3, 4}) {
			t.Errorf("the order is %v", called)
		}
	})
}

func TestAWaitEndsWithTheNameOfTheHome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, held, result := newTable(), intent(state.OpPut, key), make(chan error, 2)
		table.Update(state.LockChanges{Locked: held}, quiet)
		table.Await(table.Writers(key), time.Now().Add(time.Hour), func(err error) { result <- err })
		if err := <-result; kverr.KindOf(err) != kverr.Overloaded || !strings.Contains(err.Error(), "shard 7") {
			t.Error(err)
		}
		if got := table.Stats().Oldest; got != (Age{Age: MaxWait, HomeShard: 7}) {
			t.Errorf("the oldest lock is %+v", got)
		}
		if table.Update(state.LockChanges{Unlocked: held}, quiet); len(result) > 0 {
			t.Error("the waiter was called twice")
		}
	})
}

func TestALockThatLeavesWithItsStateIsNotResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, result := newTable(), make(chan error, 2)
		table.Update(state.LockChanges{Locked: intent(state.OpPut, key)}, quiet)
		found := table.Writers(key)
		for range 2 { // before and after
			table.Await(found, time.Now().Add(time.Hour), func(err error) { result <- err })
			table.Replace(new(state.Machine), quiet)
			if err := <-result; !errors.Is(err, ErrMoved) {
				t.Error(err)
			}
		}
	})
}
