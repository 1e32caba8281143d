package groupcommit

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/node/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// groupTimeout is how long a group waits for a shard or a busy key. Commands that run by themselves wait
// longer, because they keep no others waiting.
const groupTimeout = time.Second

// maxQueueTime is how long a job waits for its turn before it is declined.
const maxQueueTime = 2 * groupTimeout

// Committer forms and runs the groups of one node. It is safe for concurrent use.
type Committer struct {
	executor *executor.Executor
	env      *command.Env
	queues   queues
	stalled  stalledShards
}

// New returns a committer. It starts no goroutines.
func New(e *executor.Executor, env *command.Env) *Committer {
	return &Committer{
		executor: e, env: env,
		queues:  queues{byID: make(map[queueID]*queue)},
		stalled: stalledShards{until: make(map[shardmap.ShardID]time.Time)},
	}
}

// Run returns the results of the job's leading commands. The others are declined (GC2).
func (j *Job) Run() []Result {
	c, id := j.committer, j.queueID()
	c.queues.serve(id, j, time.Now().Add(maxQueueTime), func(jobs []*Job) { c.run(jobs, id) })
	return j.results
}

// RunOne runs a command in the queue of a key, since all but one of the commands on a busy key would
// otherwise fail in every round. The job has that command, or is empty if it must not join a group. Unless
// a group serves the command, RunOne calls alone. It returns false if it had no turn by the deadline.
func (j *Job) RunOne(key []byte, deadline time.Time, alone func() protocol.Value) (protocol.Value, bool) {
	c, id := j.committer, queueID{key: string(key)}
	run := func(jobs []*Job) {
		if len(jobs) == 1 {
			j.results = []Result{{Reply: alone()}}
		} else {
			c.run(jobs, id)
		}
	}
	for j.exclusive = len(j.commands) == 0; len(j.results) == 0; j.exclusive = true {
		if !c.queues.serve(id, j, deadline, run) {
			return protocol.Null, false
		}
	}
	return j.results[0].Reply, true
}

// stalledShards have recently kept a group waiting in vain. Their commands run by themselves for a while.
type stalledShards struct {
	mu    sync.RWMutex
	until map[shardmap.ShardID]time.Time
}

func (s *stalledShards) add(shard shardmap.ShardID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(s.until, func(_ shardmap.ShardID, until time.Time) bool { return now.After(until) })
	s.until[shard] = now.Add(2 * executor.Timeout)
}

func (s *stalledShards) hasAny(shards []shardmap.ShardID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.ContainsFunc(shards, func(shard shardmap.ShardID) bool {
		until, found := s.until[shard]
		return found && time.Now().Before(until)
	})
}
