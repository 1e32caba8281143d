package throttle

import (
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	_ "github.com/ringfort/ringfort/internal/racebubble"
)

// expectShare has jobs work for a second each, in virtual time, and compares how many processors
// they kept busy.
func expectShare(t *testing.T, th *Throttle, jobs int, want float64) {
	t.Helper()
	const step = 20 * time.Microsecond
	began := time.Now()
	var working sync.WaitGroup
	for range jobs {
		working.Go(func() {
			job := th.NewJob()
			for range time.Second / step {
				time.Sleep(step)
				job.Step()
			}
		})
	}
	working.Wait()
	if got := float64(jobs) / time.Since(began).Seconds(); math.Abs(got-want) > 0.02 {
		t.Errorf("%d jobs kept %.2f processors busy, want %.2f", jobs, got, want)
	}
}

func TestJobsShareAnEighthOfASmallMachine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			processors, jobs int
			want             float64
		}{{1, 1, 0.125}, {2, 1, 0.25}, {2, 3, 0.25}, {4, 2, 0.5}, {8, 3, 3}} {
			th := New(c.processors)
			th.Set(true)
			expectShare(t, th, c.jobs, c.want)
		}
	})
}

func TestNothingRestsWhileItIsOffOrSomebodyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := New(2)
		expectShare(t, th, 1, 1)
		th.Set(true)
		first, second := th.Hurry(), th.Hurry()
		first()
		expectShare(t, th, 1, 1)
		second()
		expectShare(t, th, 1, 0.25)
		th.Set(false)
		expectShare(t, th, 1, 1)
	})
}

func TestASlowJobRestsLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := New(2)
		th.Set(true)
		job := th.NewSlowJob()
		time.Sleep(th.slice)
		began := time.Now()
		if job.Step(); time.Since(began) != 4*rest {
			t.Errorf("it rested for %v of virtual time", time.Since(began))
		}
	})
}

func TestAFasterJobGetsAMultipleOfItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := New(2)
		th.Set(true)
		for times, want := range map[float64]float64{1: 0.25, 2: 0.5, 3: 0.75, 4: 1, 32: 1} {
			const step = 20 * time.Microsecond
			job, began := th.NewJob(), time.Now()
			for range 100 * time.Millisecond / step {
				time.Sleep(step)
				job.StepFaster(times)
			}
			if got := 0.1 / time.Since(began).Seconds(); math.Abs(got-want) > 0.02 {
				t.Errorf("%v times as fast, a job kept %.2f processors busy, want %.2f", times, got, want)
			}
		}
	})
}
