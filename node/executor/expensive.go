package executor

import (
	"context"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// expensiveTimeout is how long after the start of a call its expensive reads must have ended. The largest
// reply then needs less than 2 MB per second.
const expensiveTimeout = 30 * time.Second

// forwardExpensive repeats reads that a node has found to be expensive. That response has shown that the node
// serves the shard, so it gets more time than an attempt, and that time does not count against the lane.
func (l *lane) forwardExpensive(ctx context.Context, node shardmap.NodeID) ([]*kvv1.Answer, *kvv1.LeaderHint, error) {
	began, term := time.Now(), l.opts.Local.Leader(l.shard).Term
	once, cancel := context.WithDeadline(ctx, l.began.Add(expensiveTimeout))
	executor, shard := l.Executor, l.shard // the lane stays on the stack
	var watching sync.WaitGroup
	watching.Go(func() {
		executor.awaitSuccessor(once, shardmap.LeaderHint{Shard: shard, Term: term, Node: node})
		cancel()
	})
	answers, leader, err := l.opts.Peers.ForwardAlone(once, node, l.ops[:l.batch])
	cancel()
	watching.Wait()

	l.deadline = l.deadline.Add(time.Since(began))
	if at, limited := ctx.Deadline(); limited && at.Before(l.deadline) {
		l.deadline = at
	}
	l.until = l.deadline
	return answers, leader, err
}

// awaitSuccessor returns when another node leads the shard in a later term, or when ctx ends.
func (e *Executor) awaitSuccessor(ctx context.Context, of shardmap.LeaderHint) {
	for ctx.Err() == nil {
		changed := e.opts.Local.LeaderChanged()
		if now := e.opts.Local.Leader(of.Shard); now.Term > of.Term && now.Node != of.Node {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}
