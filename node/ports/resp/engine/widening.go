package engine

import (
	"slices"
	"time"
)

// A script that needs a shard beyond those of its group must not share a commit with other connections (GC6).
// The jobs after it would often meet the same key, such as that of the next ID, and so all end up alone. The
// group therefore ends at such a script, and the remaining jobs return to the front of the queue.

// widen reports whether a job may use another shard, which only the first of a group may.
func (g *group) widen(j *job) bool {
	if !g.manyClients {
		return true
	}
	g.endsEarly = true
	g.manyClients = j != g.first
	return j == g.first
}

// runUntilWidened runs the jobs in order, and puts back those that are left after a call of widen.
func (g *group) runUntilWidened(run func(*job) (declined bool)) {
	var left []*job
	g.endsEarly = false
	g.declineIf(func(j *job) bool {
		declined := g.endsEarly || run(j)
		if declined && g.endsEarly && j != g.first {
			left = append(left, j)
		}
		return declined
	})
	if len(left) > 0 {
		g.turn.putBack(left)
	}
}

// putBack makes jobs the next of their queue, and returns those. It leaves out the ones that no longer wait
// for a turn, and all if the turn has ended, since the queue may then be gone.
func (qs *queues) putBack(q *queue, t *turn, jobs []*job) []*job {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	jobs = slices.DeleteFunc(jobs, func(j *job) bool { return t.hasEnded() || !time.Now().Before(j.waitsUntil) })
	q.waiting = slices.Concat(jobs, q.waiting)
	return jobs
}
