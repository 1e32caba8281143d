package engine

import (
	"time"

	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/resp/advisorylock"
	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/node/resp/protocol"
)

// groupTimeout is how long a group waits for a shard or a busy key. Commands that run by themselves wait
// longer, because they keep no others waiting.
const groupTimeout = time.Second

// maxQueueTime is how long a job waits for its turn before it is declined.
const maxQueueTime = 2 * groupTimeout

// maxFamilyWait is how long a single command waits in the queue of a family. The clients of job queues do
// not retry, so a late reply is better than a refusal.
const maxFamilyWait = 3 * executor.Timeout

// Committer forms and runs the groups of one node. It is safe for concurrent use.
type Committer struct {
	executor *executor.Executor
	env      *command.Env
	queues   queues
	stalled  suspects // they have not answered, so their commands run by themselves
	locked   suspects // they have long-lived locks, so their readers share no group
	hot      hotKeys
	locks    *advisorylock.Locks
}

// New returns a committer. It starts no goroutines.
func New(e *executor.Executor, env *command.Env, locks *advisorylock.Locks) *Committer {
	return &Committer{
		executor: e, env: env, locks: locks,
		queues: queues{byID: make(map[queueID]*queue)},
	}
}

// Run returns the results of the job's leading commands. The others are declined (GC2).
func (j *Job) Run() []Result {
	c, id := j.committer, j.queueID()
	run := func(jobs []*Job) { c.run(jobs, id) }
	if id == (queueID{}) {
		run([]*Job{j})
		return j.results
	}
	c.queues.serve(id, j, time.Now().Add(maxQueueTime), c.lockOf(id), run)
	if j.displaced && len(j.results) == 0 {
		j.exclusive = true
		c.queues.serve(id, j, time.Now().Add(maxQueueTime), c.lockOf(id), run)
	}
	return j.results
}

// lockOf returns the function with which a queue waits for the other nodes, or nil if it does not.
func (c *Committer) lockOf(id queueID) func() (release func()) {
	if id.family == "" {
		return nil
	}
	return func() func() { return c.locks.Acquire(id.user + "/" + id.family) }
}

// RunOne runs a command in the queue of its family or first key, since all but one of the commands on a busy
// key would otherwise fail in every round. The job has that command, or is empty if it must not join a group.
// Unless a group serves the command, RunOne calls alone. It returns false if it had no turn in time.
func (j *Job) RunOne(keys [][]byte, alone func(deadline time.Time) protocol.Value) (protocol.Value, bool) {
	c, began := j.committer, time.Now()
	for j.exclusive = len(j.commands) == 0; len(j.results) == 0; j.exclusive = true {
		if j.family == "" {
			if j.family = c.hot.familyOf(keys); j.family != "" { // a group of the family may still serve it
				j.exclusive = len(j.commands) == 0
			}
		}
		id, wait := queueID{}, executor.Timeout
		switch {
		case j.family != "":
			id, wait = j.queueID(), maxFamilyWait
		case len(keys) == 0:
			j.runAlone(alone, began)
			continue
		default:
			id.key = string(keys[0])
		}
		served := time.Since(began) < wait && c.queues.serve(id, j, began.Add(wait), c.lockOf(id), func(jobs []*Job) {
			if len(jobs) == 1 {
				j.runAlone(alone, began)
			} else {
				c.run(jobs, id)
			}
		})
		if !served {
			return protocol.Null, false
		}
	}
	return j.results[0].Reply, true
}

func (j *Job) runAlone(alone func(deadline time.Time) protocol.Value, began time.Time) {
	if j.requeued = false; j.family != "" {
		began = time.Now()
	}
	if reply := alone(began.Add(executor.Timeout)); !j.requeued {
		j.results = []Result{{Reply: reply}}
	}
}

// Committed tells the job that its command, running alone, has committed a view.
func (j *Job) Committed(view *command.View) { j.committer.hot.note(view.CollectionKeys(), false) }

// Lost tells the job that its command, running alone, has lost a race. If it returns true, the command must
// return without any effect. Its reply is ignored, and RunOne calls it again in another turn.
// Retrying at once could outlast the lock, and then lose every race.
func (j *Job) Lost(view *command.View) (requeued bool) {
	keys := view.CollectionKeys()
	if j.committer.hot.note(keys, true); j.family == "" {
		j.family = j.committer.hot.familyOf(keys)
	}
	j.requeued = j.family != "" || j.turn.hasEnded()
	return j.requeued
}
