package executor

import (
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/data/leadersearch"
)

// expensiveTimeout is how long after the start of a call its expensive reads must have ended. The largest
// reply then needs less than 2 MB per second.
const expensiveTimeout = 30 * time.Second

// forwardExpensive repeats reads that a node has found to be expensive. That response has shown that the node
// serves the shard, so it gets more time than an attempt, and that time does not count against the lane.
func (l *lane) forwardExpensive(ctx context.Context, target leadersearch.Target) ([]*kvv1.Answer, *kvv1.LeaderHint, error) {
	began := time.Now()
	once, cancel := context.WithDeadline(ctx, l.began.Add(expensiveTimeout))
	defer cancel()
	once, done := l.opts.Local.Leaders().Attempt(once, target)
	defer done()
	answers, leader, err := l.opts.Peers.ForwardAlone(once, target.Node, l.ops[:l.batch])

	l.deadline = l.deadline.Add(time.Since(began))
	if at, limited := ctx.Deadline(); limited && at.Before(l.deadline) {
		l.deadline = at
	}
	l.until = l.deadline
	return answers, leader, err
}
