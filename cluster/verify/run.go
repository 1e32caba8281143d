package verify

import (
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/clock"
)

// The time that replicas have to come to the entry doubles from round to round, and so does the pause
// between rounds: each writes an entry to the shards that are left.
var (
	roundTimeouts = backoff.Policy{First: 5 * time.Second, Longest: 5 * time.Minute}
	roundBackoff  = backoff.Policy{First: 250 * time.Millisecond, Longest: 5 * time.Second}
)

// Run verifies the shards that c names concurrently, and resumes those that could not be
// completed, until ctx ends. Slots that a split or merge moves meanwhile are verified in their new
// shard. done hears of each shard that is settled, on the caller's goroutine. The error says that
// the cluster could not be asked at all.
func Run(ctx context.Context, c Cluster, done func(Result)) (*Report, error) {
	shards, err := c.Shards(ctx)
	if err != nil {
		return nil, err
	}
	r := &verification{wanted: shards, done: done}
	for _, shard := range shards {
		r.jobs = append(r.jobs, &job{Shard: shard})
	}
	for round := 1; ; round++ {
		r.round(ctx, c, roundTimeouts.Pause(round))
		open := slices.ContainsFunc(r.jobs, func(j *job) bool { return !j.settled })
		if !open && len(r.strays()) == 0 || clock.Sleep(ctx, roundBackoff.Pause(round)) != nil {
			return r.report(), nil
		}
		if now, err := c.Shards(ctx); err == nil { // otherwise the next attempt says what is wrong
			shards = now
		}
		r.refresh(shards)
	}
}

// verification is the state of Run.
type verification struct {
	wanted []Shard // as first listed
	jobs   []*job
	done   func(Result)
}

// round tries each open job once, as soon as its nodes have room for it.
func (r *verification) round(ctx context.Context, c Replicas, timeout time.Duration) {
	type outcome struct {
		job   *job
		final bool
	}
	queues, ended, running := make(Queues), make(chan outcome), 0
	for waiting := slices.Clone(r.jobs); ; running-- {
		waiting = slices.DeleteFunc(waiting, func(j *job) bool {
			if j.settled || !queues.Add(j.Shard) {
				return j.settled
			}
			running++
			go func() { ended <- outcome{j, j.try(ctx, c, timeout)} }()
			return true
		})
		if running == 0 {
			return
		}
		o := <-ended
		if queues.remove(o.job.Shard); o.final {
			r.settle(o.job)
		}
	}
}

// job is the verification of one shard.
type job struct {
	Shard
	pass     Pass
	last     Result // of the ranges so far
	attempts int
	stuck    bool // only other members can improve the result
	settled  bool
}

func (j *job) result() Result {
	r := j.pass.qualify(j.last)
	r.Attempts = j.attempts
	return r
}

// update starts the pass again if the replicas have changed.
func (j *job) update(shard Shard) {
	if !slices.Equal(j.Replicas, shard.Replicas) {
		j.pass = Pass{}
	}
	j.Shard = shard
}

// try compares ranges until one fails or none is left, and reports whether the result is final.
func (j *job) try(ctx context.Context, c Replicas, timeout time.Duration) (final bool) {
	j.attempts++
	for {
		result, advanced, mayImprove := j.pass.step(ctx, c, j.Shard, timeout)
		// A failure must not replace a difference, and the end of the time says less than an earlier result.
		if advanced || j.last.Result == "" || j.last.Result != Different && ctx.Err() == nil {
			j.last = result
		}
		if !advanced || j.pass.ended {
			j.stuck = !mayImprove
			return j.last.Result == Different || j.result().Result == Equal
		}
	}
}

func (r *verification) settle(j *job) {
	j.settled = true
	r.done(j.result())
}

// refresh takes in new leaders and members, and the outcome of splits and merges.
func (r *verification) refresh(now []Shard) {
	r.jobs = slices.DeleteFunc(r.jobs, func(j *job) bool {
		i := slices.IndexFunc(now, func(s Shard) bool { return s.ID == j.ID })
		switch {
		case j.settled:
		case i < 0 && slices.ContainsFunc(now, func(s Shard) bool { return s.Has(j.From) }):
			return true // it was merged, and its slots are strays now
		case i < 0 || j.stuck && slices.Equal(j.Replicas, now[i].Replicas):
			r.settle(j)
		default:
			j.update(now[i])
		}
		return false
	})
	strays := r.strays()
	for _, shard := range now {
		if !slices.ContainsFunc(strays, shard.Has) {
			continue
		}
		if i := slices.IndexFunc(r.jobs, func(j *job) bool { return j.ID == shard.ID }); i < 0 {
			r.jobs = append(r.jobs, &job{Shard: shard})
		} else if j := r.jobs[i]; j.pass.ended || j.settled {
			j.update(shard)
			j.pass.ended, j.settled = false, false
		}
	}
}

// strays returns the wanted slots that no job has compared or answers for, because they have moved
// to another shard.
func (r *verification) strays() (slots []uint32) {
	for _, shard := range r.wanted {
		for slot := shard.From; slot < shard.To; {
			if i := slices.IndexFunc(r.jobs, func(j *job) bool { return j.From <= slot && slot < j.reach() }); i >= 0 {
				slot = r.jobs[i].reach()
			} else {
				slots = append(slots, slot)
				slot++
			}
		}
	}
	return slots
}

// reach is the slot after those that the job's result stands for.
func (j *job) reach() uint32 {
	if j.pass.ended {
		return j.pass.next
	}
	return j.To
}

func (r *verification) report() *Report {
	report := &Report{Agree: true, Complete: true, Shards: []Result{}}
	strays := r.strays()
	for _, j := range r.jobs {
		result := j.result()
		if slices.Contains(strays, j.reach()) {
			result = result.lacking(j.reach())
		}
		report.Agree = report.Agree && result.Result != Different
		report.Complete = report.Complete && result.complete()
		report.Shards = append(report.Shards, result)
	}
	report.Complete = report.Complete && len(strays) == 0
	return report
}
