// Package throttle keeps work that nobody waits for from holding up clients.
//
// Go's scheduler knows no priorities. A compaction or a snapshot keeps its processor for
// 10 ms at a time, and a write needs one a dozen times on its way. So while the throttle is on,
// such jobs work for a short slice, rest, and together take an eighth of the machine at most.
// From eight processors on that is a whole one, and nothing rests.
//
// The owner says when there is time for that.
package throttle

import (
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

const (
	// rest is the shortest sleep that the runtime keeps to.
	rest = time.Millisecond
	// share is the part of all processors that jobs get: one in so many.
	share = 8
)

// Throttle is off at first, and nil is always. Safe for concurrent use.
type Throttle struct {
	slice   time.Duration // of work between two rests
	turns   *rate.Limiter // of all jobs, a slice each
	on      atomic.Bool
	hurries atomic.Int32
}

// New returns the throttle of a machine with so many processors.
func New(processors int) *Throttle {
	if processors >= share {
		return nil
	}
	slice := rest * time.Duration(processors) / time.Duration(share-processors)
	return &Throttle{slice: slice, turns: rate.NewLimiter(rate.Every(slice+rest), 1)}
}

// Set turns it on or off, also for jobs that are under way.
func (t *Throttle) Set(on bool) {
	if t != nil {
		t.on.Store(on)
	}
}

// Hurry keeps it off until done is called: somebody waits for a job.
func (t *Throttle) Hurry() (done func()) {
	if t == nil {
		return func() {}
	}
	t.hurries.Add(1)
	return func() { t.hurries.Add(-1) }
}

// Job is one piece of work, for one goroutine at a time.
type Job struct {
	throttle *Throttle
	rest     time.Duration
	since    time.Time // the end of the last rest
}

// NewJob begins a piece of work.
func (t *Throttle) NewJob() *Job { return &Job{throttle: t, rest: rest, since: time.Now()} }

// NewSlowJob begins one that rests four times as long: not even an operator waits for it.
func (t *Throttle) NewSlowJob() *Job { return &Job{throttle: t, rest: 4 * rest, since: time.Now()} }

// Step is called after each few KiB of work, and rests when it is time to.
func (j *Job) Step() { j.StepFaster(1) }

// StepFaster is Step for a job that may work so many times its share of the time.
func (j *Job) StepFaster(times float64) {
	t := j.throttle
	if t == nil || !t.on.Load() || t.hurries.Load() != 0 {
		return
	}
	worked := time.Since(j.since)
	allowed := times * float64(t.slice) / float64(t.slice+rest) * float64(worked+rest)
	if float64(worked) >= allowed {
		time.Sleep(j.rest + t.turns.Reserve().Delay())
		j.since = time.Now()
	}
}
