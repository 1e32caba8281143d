package bulk

import (
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// following returns the budget of a node that applies a few writes.
func following(processors int) *Budget {
	b := NewBudget(new(Activity), processors)
	b.SetStorage(Storage{Applied: 100})
	return b
}

// wantProcessors has jobs work for a fifth of a second each, in virtual time, and compares how many
// processors they kept busy.
func wantProcessors(t *testing.T, b *Budget, w Work, jobs int, speedup, want float64) {
	t.Helper()
	const step, length = 20 * time.Microsecond, 200 * time.Millisecond
	began := time.Now()
	var working sync.WaitGroup
	for range jobs {
		working.Go(func() {
			job := b.NewJob(w)
			for range length / step {
				time.Sleep(step)
				job.Step(speedup)
			}
		})
	}
	working.Wait()
	if got := float64(jobs) * length.Seconds() / time.Since(began).Seconds(); math.Abs(got-want) > 0.02 {
		t.Errorf("%d jobs kept %.2f processors busy, want %.2f", jobs, got, want)
	}
}

func TestJobsShareAnEighthOfASmallMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			processors, jobs int
			want             float64
		}{{1, 1, 0.125}, {2, 1, 0.25}, {2, 3, 0.25}, {4, 2, 0.5}, {8, 3, 3}} {
			wantProcessors(t, following(c.processors), Snapshot, c.jobs, 1, c.want)
		}
	})
}

func TestAJobRestsForASingleRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var clients Activity
		b := NewBudget(&clients, 2)
		wantProcessors(t, b, Snapshot, 1, 1, 1)
		clients.Record(time.Now(), 0)
		wantProcessors(t, b, Snapshot, 1, 1, 0.25)
	})
}

func TestNoJobRestsWhileSomebodyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := following(2)
		first, second := b.Hurry(), b.Hurry()
		first()
		wantProcessors(t, b, Snapshot, 1, 1, 1)
		second()
		wantProcessors(t, b, Snapshot, 1, 1, 0.25)
	})
}

func TestCompactionsRestLongerButNotWhileTheyAreBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := following(2)
		wantProcessors(t, b, Compaction, 1, 1, 0.08)
		b.SetStorage(Storage{Applied: busyWrites, Behind: true})
		wantProcessors(t, b, Compaction, 1, 1, 1)
	})
}

func TestAFasterJobGetsAMultipleOfItsFloor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for speedup, want := range map[float64]float64{2: 0.5, 3: 0.75, 4: 1, 32: 1} {
			wantProcessors(t, following(2), Snapshot, 1, speedup, want)
		}
	})
}
