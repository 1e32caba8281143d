package bulk

import (
	"time"

	"github.com/ringfort/ringfort/internal/tokenbucket"
)

const (
	// jobRest is the shortest sleep that the runtime keeps to.
	jobRest = time.Millisecond
	// compactionRest is longer, because not even an operator waits for a compaction.
	compactionRest = 4 * jobRest
)

// Job is a compaction or a snapshot, for one goroutine at a time.
//
// Go's scheduler knows no priorities. A job keeps its processor for 10 ms at a time, and a write needs one
// a dozen times on its way, so even a single client suffers. While there is one, jobs therefore work for
// a short slice, rest, and together keep to their floor. From eight processors on, that is a whole one,
// and nothing rests.
type Job struct {
	budget *Budget
	work   Work
	since  time.Time // the beginning of the current slice
}

// NewJob begins a job. One of a nil Budget never rests.
func (b *Budget) NewJob(w Work) *Job { return &Job{budget: b, work: w, since: time.Now()} }

// Hurry keeps all jobs from resting until done is called, because somebody waits for one.
func (b *Budget) Hurry() (done func()) {
	b.hurries.Add(1)
	return func() { b.hurries.Add(-1) }
}

// Step is called after each few KiB of work, and rests when it is time to. A job may work for a multiple of
// its floor.
func (j *Job) Step(speedup float64) {
	b := j.budget
	if b == nil || speedup*b.floor[j.work] >= 1 {
		return
	}
	floor, worked := b.floor[j.work], time.Since(j.since)
	if float64(worked) < speedup*floor*float64(worked+jobRest) {
		return
	}
	if b.jobsRest() {
		rest := jobRest
		if j.work == Compaction {
			rest = compactionRest
		}
		turn := time.Duration(float64(jobRest) / (1 - floor)) // a slice and its rest
		queued := b.turns.Take(turn.Seconds(), time.Since(b.began), tokenbucket.AnyDebt) - turn
		time.Sleep(rest + max(queued, 0))
	}
	j.since = time.Now()
}

func (b *Budget) jobsRest() bool {
	storage := b.sample()
	if storage.Behind || b.hurries.Load() != 0 {
		return false
	}
	return storage.Applied > 0 || b.clients.Busy(time.Now()) > 0
}
