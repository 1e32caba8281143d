package engine

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/node/ports/resp/advisorylock"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// concurrentReads is how many read-only groups of a queue run at once. Groups that write take turns,
	// because large ones would nearly always conflict.
	concurrentReads = 4

	// A node pauses on a busy key from time to time. The leader is closest to the log, and would
	// otherwise win every race against the other nodes.
	turnsBeforePause = 8
	maxPause         = 50 * time.Millisecond
)

// queueID names a queue. That of a key is shared by all users.
type queueID struct {
	key      string
	family   string
	user     string
	shards   string // of reads
	slot     shardmap.Slot
	oneSlot  bool
	readOnly bool
}

// queue exists only while a group of it runs. A connection has at most one job in it for each shard.
type queue struct {
	waiting []*job
	running int
	turns   atomic.Int64 // only for a key
}

type queues struct {
	locks *advisorylock.Locks // with which the queue of a family waits for the other nodes
	mu    sync.Mutex
	byID  map[queueID]*queue
}

// serve returns when a job has had its turn, or false if that has not begun by the deadline. If the job is
// the first of its group, serve runs the group. No job waits for a group to fill.
func (qs *queues) serve(id queueID, j *job, deadline time.Time) bool {
	if id == (queueID{}) {
		runGroup([]*job{j}, id, nil)
		return true
	}
	j.waitsUntil = deadline
	q, group := qs.enter(id, j)
	if group == nil {
		timer := time.NewTimer(time.Until(deadline))
		defer timer.Stop()
		select {
		case group = <-j.wake:
		case <-timer.C:
			if qs.withdraw(q, j) {
				return false
			}
			group = <-j.wake
		}
	}
	if group == nil {
		return true
	}
	began, release := time.Now(), func() {}
	if id.family != "" {
		release = qs.locks.Acquire(id.user + "/" + id.family)
		group = qs.regroup(q, group)
	}
	t := &turn{passOn: func() {
		release()
		qs.leave(id, q)
	}}
	t.putBack = func(jobs []*job) {
		waiting := qs.putBack(q, t, jobs)
		group = slices.DeleteFunc(group, func(j *job) bool { return slices.Contains(waiting, j) })
	}
	runGroup(group, id, t)
	for _, member := range group[1:] {
		member.wake <- nil
	}
	pauses := id.key != "" && !t.hasEnded() && q.turns.Add(1)%turnsBeforePause == 0
	if pauses {
		time.Sleep(min(max(2*time.Since(began), time.Millisecond), maxPause))
	}
	t.end()
	return true
}

// enter returns no group if the job has to wait.
func (qs *queues) enter(id queueID, j *job) (*queue, []*job) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q := qs.byID[id]
	if q == nil {
		q = new(queue)
		qs.byID[id] = q
	}
	if q.running == 0 || id.readOnly && q.running < concurrentReads {
		q.running++
		return q, []*job{j}
	}
	j.wake = make(chan []*job, 1)
	q.waiting = append(q.waiting, j)
	return q, nil
}

// regroup adds the jobs that have arrived since a group was formed.
func (qs *queues) regroup(q *queue, group []*job) []*job {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	q.waiting = slices.Concat(group, q.waiting)
	return q.takeGroup()
}

// withdraw returns false if the job is already part of a group.
func (qs *queues) withdraw(q *queue, j *job) bool {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	i := slices.Index(q.waiting, j)
	if i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
	return i >= 0
}

// leave passes a turn on to the next group.
func (qs *queues) leave(id queueID, q *queue) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if len(q.waiting) > 0 {
		group := q.takeGroup()
		group[0].wake <- group
		return
	}
	q.running--
	if q.running == 0 {
		delete(qs.byID, id)
	}
}

// takeGroup removes the oldest job and those that can join it.
func (q *queue) takeGroup() (group []*job) {
	first := q.waiting[0]
	var total size
	q.waiting = slices.DeleteFunc(q.waiting, func(j *job) bool {
		joins := j == first || !first.exclusive && j.canJoin(first) && total.plus(j.size).fits()
		if joins {
			group, total = append(group, j), total.plus(j.size)
		}
		return joins
	})
	return group
}
