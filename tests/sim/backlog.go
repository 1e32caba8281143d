package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

const (
	// backlogBytes would take the slow follower far longer than the bounds at its lowest budget.
	backlogBytes = 4 << 20
	bulkValue    = 64 * kib
	// slowestTable stands for a compaction of many files, since the simulated shards fit into one.
	slowestTable = 40 * time.Second
	// backlogTimeout is when the scenario continues with a smaller backlog.
	backlogTimeout = time.Minute
)

// catchUpLimit is how long replicas may lag once all faults have ended. A follower with a backlog
// applies it within its budget, which flow control raises over some twenty seconds.
func (s *scenario) catchUpLimit() time.Duration {
	if l := s.plan.Liveness; l != nil && l.Pressure == backlog {
		return 30 * time.Second
	}
	return 10 * time.Second
}

// buildBacklog slows down the state database of a follower in the majority, and writes until the
// other two nodes have left it behind. Its log stays fast. The quorum needs it once the faulty node fails.
func (l *liveness) buildBacklog() {
	l.rest(failoverBound)
	slow, leader := l.majority[0], l.majority[1]
	if l.plan.Variant%2 == 1 {
		leader = l.s.cluster.Servers[l.plan.Faulty]
	}
	l.s.transfer(leader.Node())
	l.s.disks[slow.Index].slowTables(between(l.rng, slowestTable/2, slowestTable))

	value := make([]byte, bulkValue)
	stop := l.start(1, func(running context.Context, _ int) {
		l.repeat(running, "a put beside a slow follower", 50*time.Millisecond, func(ctx context.Context) error {
			_, err := l.kv.Put(ctx, fmt.Sprint("bulk/", l.rng.IntN(4)), value)
			return err
		})
	})
	defer stop()
	ahead, _ := leader.Node().Store().Group(shardmap.SystemShard + 1)
	behind, _ := slow.Node().Store().Group(ahead.Shard())
	for began := time.Now(); time.Since(began) < backlogTimeout && l.rest(progressPoll); {
		if ahead.Status().LastIndex > behind.Status().LastIndex+backlogBytes/bulkValue {
			l.note("the buildup of a backlog", time.Since(began), nil)
			return
		}
	}
}
