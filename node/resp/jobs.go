package resp

import (
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringfort/ringfort/node/resp/engine"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides which steps of a pipeline become jobs of package engine. It only affects speed:
// the steps that no job serves run in turns.

const (
	// A job must replace at least so many rounds in sequence.
	minReadRounds      = 3 // it reads twice
	minOneShardSyncs   = 3 // it reads and then writes one entry
	minCrossShardSyncs = 6 // it reads and then takes a two-phase commit
	// After a job with writes was declined, those of its connection are so much shorter. That lasts
	// longer while the attempts to lift the limit keep failing.
	backoffFactor = 4
	minBackoff    = time.Second
	maxBackoff    = 16 * time.Second
	// maxConcurrentJobs bounds the shards on which one connection runs jobs at the same time.
	maxConcurrentJobs = 16
)

// jobLimits bound the steps in a connection's jobs, so that little work is wasted under contention.
type jobLimits struct {
	reads, writes int
	declined      time.Time
	backoff       time.Duration
}

func (l *jobLimits) renew() {
	if l.reads = maxPipelineOps; l.writes != maxPipelineOps && time.Since(l.declined) > l.backoff {
		l.writes = maxPipelineOps
	}
}

// adapt takes the number of steps that a job with writes has declined.
func (l *jobLimits) adapt(declined int) {
	switch {
	case l.writes != maxPipelineOps:
	case declined == 0:
		l.backoff /= 2
	default:
		l.backoff = min(max(backoffFactor*l.backoff, minBackoff), maxBackoff)
	}
	if declined > 0 {
		l.writes, l.declined = declined/backoffFactor, time.Now()
	}
}

// job is a job with its steps, and what they would cost in turns.
type job struct {
	*engine.Job
	steps         []*step
	last          *step // with keys
	rounds, syncs int
}

func (c *conn) newJob() *job {
	return &job{Job: c.groups.NewJob(c.ctx, c.requestMemory, &c.socket.watch.closed)}
}

func (j *job) add(s *step) bool {
	if len(s.Keys) == 0 { // a finished step can be left out
		return s.alone == nil
	}
	if !j.Add(&s.Command) {
		return false
	}
	if j.last == nil || !s.batchesWith(j.last) {
		if j.rounds++; s.Writes {
			j.syncs++
		}
	}
	j.steps, j.last = append(j.steps, s), s
	return true
}

func (j *job) worthwhile() bool {
	switch {
	case j.Hot():
		return len(j.steps) > 1
	case j.syncs == 0:
		return j.rounds >= minReadRounds
	case j.Shards() == 1:
		return j.syncs >= minOneShardSyncs
	}
	return j.syncs >= minCrossShardSyncs
}

// runJob turns the steps that a job serves into finished ones, and returns their number.
func (s *Server) runJob(j *job) int {
	began := time.Now()
	results := j.Run()
	for i, r := range results {
		done := j.steps[i]
		s.stats.served(done.entry, r.Reply, began)
		if done.reads() && !r.Reply.IsError() {
			s.stats.hits.Add(int64(r.Found))
			s.stats.misses.Add(int64(len(done.Keys) - r.Found))
		}
		*done = finished(nil, r.Reply)
		done.replyBytes = r.Bytes
	}
	return len(results)
}

// tryJob runs the leading steps as one job if that is worthwhile, and reports whether it was. Leading reads
// are a job of their own, which takes no locks.
func (c *conn) tryJob(steps []step) bool {
	j := c.newJob()
	for i := range steps {
		s := &steps[i]
		if s.Writes && j.syncs == 0 && j.worthwhile() {
			break
		}
		limit := c.jobLimits.reads
		if s.Writes || j.syncs > 0 {
			limit = c.jobLimits.writes
		}
		if len(j.steps) >= limit || !j.add(s) {
			break
		}
	}
	if !j.worthwhile() {
		return false
	}
	c.socket.watch.begin()
	defer c.socket.watch.end()
	switch served := c.runJob(j); {
	case j.Hot():
		return served > 0
	case j.syncs > 0:
		c.jobLimits.adapt(len(j.steps) - served)
	case served < len(j.steps):
		c.jobLimits.reads = 2 * served
	}
	return true
}

// tryJobsByShard is tryJob where only the steps of a slot keep their order. Each shard has its own job, so
// none takes locks.
func (c *conn) tryJobsByShard(steps []step) bool {
	var jobs []*job
	byShard := make(map[shardmap.ShardID]*job)
	for i := 0; i < len(steps) && !steps[i].crossSlot; i++ {
		s := &steps[i]
		if len(s.Keys) == 0 && s.alone == nil {
			continue
		}
		if len(s.Keys) == 0 || c.mayRedirect(s.Keys) { // a script that declares no keys may use any slot
			break
		}
		j := byShard[s.shard]
		if j == nil {
			j = c.newJob()
			byShard[s.shard], jobs = j, append(jobs, j)
		}
		if len(j.steps) >= c.jobLimits.writes || !j.add(s) {
			break
		}
	}
	if !slices.ContainsFunc(jobs, (*job).beatsTurnsBySlot) && !needViews(jobs) {
		return false
	}
	c.socket.watch.begin()
	defer c.socket.watch.end()
	var running errgroup.Group
	running.SetLimit(maxConcurrentJobs)
	declined := make([]int, len(jobs))
	for i, j := range jobs {
		running.Go(func() error {
			if len(j.steps) > 0 {
				declined[i] = len(j.steps) - c.runJob(j)
			}
			return nil
		})
	}
	_ = running.Wait() // the errors are in the replies
	c.jobLimits.adapt(slices.Max(declined))
	return true
}

// beatsTurnsBySlot reports whether the slots of a job change between reading and writing so often that it
// is worthwhile, although different slots need not wait for each other.
func (j *job) beatsTurnsBySlot() bool {
	changes, written := 0, make(map[shardmap.Slot]bool)
	for _, s := range j.steps {
		slot := shardmap.SlotOf(s.Keys[0])
		if was, seen := written[slot]; seen && was != s.Writes {
			changes++
			clear(written)
		}
		written[slot] = s.Writes
	}
	return changes >= minOneShardSyncs
}

// needViews reports whether more than one step would take a turn by itself.
func needViews(jobs []*job) bool {
	n := 0
	for _, j := range jobs {
		for _, s := range j.steps {
			if s.alone != nil {
				n++
			}
		}
	}
	return n > 1
}
