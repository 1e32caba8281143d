package engine

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/fanout"
	"github.com/ringfort/ringfort/shardmap"
)

// This file decides which commands of a pipeline become jobs. It only affects speed:
// the commands that no job serves run in turns.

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
	// maxQueueTime is how long a job waits for its turn before it is declined.
	maxQueueTime = 2 * groupTimeout
)

// jobLimits bound the commands in a connection's jobs, so that little work is wasted under contention.
type jobLimits struct {
	reads, writes int
	declined      time.Time
	backoff       time.Duration
}

func (l *jobLimits) renew() {
	l.reads = maxPipelineOps
	if l.writes != maxPipelineOps && time.Since(l.declined) > l.backoff {
		l.writes = maxPipelineOps
	}
}

// adapt takes the number of commands that a job with writes has declined.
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

func (j *job) worthwhile() bool {
	switch {
	case j.isHot():
		return len(j.commands) > 1
	case j.syncs == 0:
		return j.rounds >= minReadRounds
	case len(j.shards) == 1:
		return j.syncs >= minOneShardSyncs
	}
	return j.syncs >= minCrossShardSyncs
}

// runJob turns the leading commands of a job into finished ones, and returns their number. The others are
// declined (GC2).
func (s *Session) runJob(j *job) int {
	id, began := j.queueID(), time.Now()
	s.queues.serve(id, j, began.Add(maxQueueTime))
	if j.exclusive && len(j.results) == 0 { // see group.claim
		s.queues.serve(id, j, time.Now().Add(maxQueueTime))
	}
	for i, r := range j.results {
		c := j.commands[i]
		s.count(c, r.reply, began, r.found, len(c.Keys))
		*c = Finished(nil, r.reply)
		c.replyBytes = r.bytes
	}
	return len(j.results)
}

// tryJob runs the leading commands as one job if that is worthwhile, and reports whether it was. Leading reads
// are a job of their own, which takes no locks.
func (s *Session) tryJob(commands []Command) bool {
	j := s.newJob(s.client.RequestMemory)
	for i := range commands {
		c := &commands[i]
		if c.Writes && j.syncs == 0 && j.worthwhile() {
			break
		}
		limit := s.jobLimits.reads
		if c.Writes || j.syncs > 0 {
			limit = s.jobLimits.writes
		}
		// A hot job is exempt: its family takes turns, which has ended the contention that lowered the limit.
		full := len(j.commands) >= max(limit, 1) && !j.isHot()
		if full || !j.add(c) {
			break
		}
	}
	if !j.worthwhile() {
		return false
	}
	s.client.Watch.Begin()
	defer s.client.Watch.End()
	began := time.Now()
	served := s.runJob(j)
	switch {
	case j.isHot():
		s.commitDelay = delayAfter(served, began, time.Now())
		return served > 0
	case j.syncs > 0:
		s.jobLimits.adapt(len(j.commands) - served)
	case served < len(j.commands):
		s.jobLimits.reads = 2 * served
	}
	return true
}

// tryJobsByShard is tryJob where only the commands of a slot keep their order. Each shard has its own job, so
// none takes locks.
func (s *Session) tryJobsByShard(commands []Command) bool {
	var jobs []*job
	views := 0 // each would take a turn by itself
	byShard := make(map[shardmap.ShardID]*job)
	for i := 0; i < len(commands) && !commands[i].CrossSlot; i++ {
		c := &commands[i]
		if len(c.Keys) == 0 && !c.needsView() {
			continue
		}
		if len(c.Keys) == 0 || s.mayRedirect(c.Keys) { // a script that declares no keys may use any slot
			break
		}
		j := byShard[c.shard]
		if j == nil {
			j = s.newJob(s.client.RequestMemory)
			byShard[c.shard], jobs = j, append(jobs, j)
		}
		if len(j.commands) >= s.jobLimits.writes || !j.add(c) {
			break
		}
		if c.needsView() {
			views++
		}
	}
	if !slices.ContainsFunc(jobs, (*job).beatsTurnsBySlot) && views < 2 {
		return false
	}
	s.client.Watch.Begin()
	defer s.client.Watch.End()
	jobs = slices.DeleteFunc(jobs, func(j *job) bool { return len(j.commands) == 0 })
	declined := fanout.Map(maxConcurrentJobs, jobs, func(j *job) int { return len(j.commands) - s.runJob(j) })
	s.jobLimits.adapt(slices.Max(declined))
	return true
}

// beatsTurnsBySlot reports whether the slots of a job change between reading and writing so often that it
// is worthwhile, although different slots need not wait for each other.
func (j *job) beatsTurnsBySlot() bool {
	changes, written := 0, make(map[shardmap.Slot]bool)
	for _, c := range j.commands {
		slot := shardmap.SlotOf(c.Keys[0])
		if was, seen := written[slot]; seen && was != c.Writes {
			changes++
			clear(written)
		}
		written[slot] = c.Writes
	}
	return changes >= minOneShardSyncs
}
