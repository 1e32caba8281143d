package holds

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
)

// writeFor runs one write of a client, and returns how long it has waited for holds.
func writeFor(table *Table, client byte, key string, length time.Duration) time.Duration {
	ops := puts(key)
	ops[0].Request.Client = state.ClientID{client}
	var w Write
	waited := table.Await(&w, ops, MaxHold)
	time.Sleep(length)
	table.Leave(&w)
	return waited
}

// readFor holds a key as a node does for a reader, and returns when that hold began.
func readFor(t *testing.T, table *Table, key string, length time.Duration) time.Time {
	r := NewRequest("", 0, only(key))
	r.Usual.Length = length
	if err := table.AwaitRest(t.Context(), r); err != nil {
		t.Error(err)
	}
	h, err := table.Place(r)
	for err != nil {
		refusal, _ := errors.AsType[*kverr.Error](err)
		time.Sleep(refusal.RetryAfter)
		h, err = table.Place(r)
	}
	began := time.Now()
	time.Sleep(length)
	h.Release()
	return began
}

// The reader knows each key just before it is written, and never holds one twice. The writes of other
// clients must not make up for these waits.
func TestRG4_AReaderThatAimsAtEveryWriteLeavesHalfOfTheTime(t *testing.T) {
	for _, length := range []time.Duration{time.Millisecond, 10 * time.Millisecond, 100 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			var table Table
			var waited time.Duration
			keys := 0
			took := inLoops(5, 20*time.Second, func(client int) {
				if client > 0 {
					writeFor(&table, byte(client), "elsewhere", 50*time.Millisecond)
					return
				}
				keys++
				r := NewRequest("", 0, only(fmt.Sprint(keys)))
				r.Usual.Length = length
				if h, err := table.Place(r); err == nil {
					time.AfterFunc(length, h.Release)
				}
				waited += writeFor(&table, 0, fmt.Sprint(keys), 2*time.Millisecond)
			})
			if waited < took/8 || waited > took/2 {
				t.Errorf("holds of %v delayed the writer for %v of %v", length, waited, took)
			}
		})
	}
}

// At any time, the writer of some range is waiting.
func TestRG5_GreedyReadersOfDisjointRangesAreIndependent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ranges = 24
		const length, total = 6 * time.Millisecond, 2 * time.Second
		var table Table
		reads, waited := make([]int, ranges), make([]time.Duration, ranges)
		inLoops(2*ranges, total, func(caller int) {
			i := caller / 2
			if caller%2 == 0 {
				waited[i] += writeFor(&table, 0, fmt.Sprint(i), 2*time.Millisecond)
				return
			}
			if reads[i] == 0 {
				time.Sleep(time.Duration(i) * length / 4)
			}
			readFor(t, &table, fmt.Sprint(i), length)
			reads[i]++
		})
		if alone := int(total / (6 * length)); slices.Min(reads) < alone-1 {
			t.Errorf("one range alone gets %d holds, but these got %v", alone, reads)
		}
		if longest := slices.Max(waited); longest > total/6+length {
			t.Errorf("a writer has waited for %v of %v", longest, total)
		}
	})
}

func TestRG5_ReadersThatWaitForARestStartTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length = 10 * time.Millisecond
		var table Table
		var readers sync.WaitGroup
		start := time.Now()
		readers.Go(func() { readFor(t, &table, "a", length) })
		for range 5 {
			time.Sleep(length - time.Millisecond)
			readers.Go(func() {
				if began := readFor(t, &table, "a", length).Sub(start); began != 6*length {
					t.Errorf("a hold began after %v", began)
				}
			})
		}
		readers.Wait()
		time.Sleep(MaxHold)
		table.mu.Lock()
		defer table.mu.Unlock()
		if len(table.resting) > 0 {
			t.Error("the table has kept holds after their rest")
		}
	})
}

func TestRG5_AReaderDoesNotWaitForOneThatHasStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		start := time.Now()
		if _, err := table.Place(NewRequest("", 0, only("a"))); err != nil {
			t.Fatal(err)
		}
		if waited := readFor(t, &table, "a", time.Millisecond).Sub(start); waited > maxShortHold {
			t.Errorf("it has waited for %v", waited)
		}
	})
}

func TestRG5_AReaderThatStallsDoesNotStopTheReadersOfOtherRanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length = 5 * time.Millisecond
		var table Table
		stalled := NewRequest("", 0, only("a"))
		stalled.Usual.Length = length
		if _, err := table.Place(stalled); err != nil {
			t.Fatal(err)
		}
		writeFor(&table, 1, "a", 0)

		start := time.Now()
		var reader sync.WaitGroup
		reader.Go(func() { readFor(t, &table, "b", length) })
		synctest.Wait()
		waited := writeFor(&table, 2, "b", 0)
		reader.Wait()
		if took := time.Since(start); took != length || waited != length {
			t.Errorf("the read took %v, and held its range for %v", took, waited)
		}
	})
}
