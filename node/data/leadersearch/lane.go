package leadersearch

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// ErrTooLate ends a lane whose time is over. The operations that were tried keep their last refusal.
var ErrTooLate = kverr.New(kverr.Deadline, "an earlier operation on the same shard did not complete in time")

var errCutOff = kverr.New(kverr.Unavailable, "this node reaches no quorum and no leader of any shard; use another node, or see kvctl cluster status")

// Lane is operations of one shard on their way to its leader. They are all reads or all writes. A unary
// call is a lane with one operation.
//
// [Search.Run] decides where they go and when. The lane decides which are tried again, and for how long.
type Lane interface {
	// Open returns the operations that have no final answer yet, and in parallel their progress.
	Open() ([]*kvv1.Operation, []Progress)
	// Serve gives them to this node, which also authorizes them. It returns no answers if the lane has ended.
	Serve(context.Context) ([]*kvv1.Answer, error)
	// Send gives them to another node, under [Tracker.Attempt]. timeout is [Search.Timeout]. Its errors
	// are those of [Classify].
	Send(ctx context.Context, target Target, timeout time.Duration) ([]*kvv1.Answer, error)
	// Settle takes an answer for each of them. Those that are to be tried again stay open.
	Settle(context.Context, []*kvv1.Answer) error
	// RetryUntil is called after each round that leaves some open. It returns until when the next may begin.
	RetryUntil(context.Context) time.Time
}

// Run drives a lane until it has no open operation, or returns why it has stopped. The search needs a
// Tracker, and this node as Skip. Each round has three steps:
//
//  1. This node tries the operations.
//  2. If it does not lead their shard, the most likely leader tries them.
//  3. If some are still open, the search pauses, but not beyond the news of another leader.
func (s *Search) Run(ctx context.Context, l Lane) error {
	for {
		changed := s.Tracker.Changed() // before looking, so that no change is missed
		if err := serveHere(ctx, l); err != nil {
			return err
		}
		if err := s.forward(ctx, l); err != nil {
			return err
		}
		_, open := l.Open()
		if len(open) == 0 {
			return nil
		}
		until := l.RetryUntil(ctx)
		if s.futile() && !InDoubt(open) {
			return errCutOff
		}
		if !s.wait(ctx, changed, until, open[0].Last.Error) {
			return ErrTooLate
		}
	}
}

func serveHere(ctx context.Context, l Lane) error {
	ops, open := l.Open()
	for i, p := range open {
		if p.InDoubt {
			ops[i] = WithoutRefusal(ops[i])
		}
	}
	answers, err := l.Serve(ctx)
	if err != nil || len(answers) == 0 {
		return err
	}
	return l.Settle(ctx, answers)
}

// forward sends the open operations on, if this node has refused them all as a follower. Any other refusal
// may have come before the operation was authorized.
func (s *Search) forward(ctx context.Context, l Lane) error {
	ops, open := l.Open()
	if len(open) == 0 || slices.ContainsFunc(open, func(p Progress) bool { return kindOf(p.Last) != kverr.NotLeader }) {
		return nil
	}
	target := s.choose(open[0].Last.Record)
	if target.Node == "" {
		return nil
	}
	answers, err := l.Send(ctx, target, s.Timeout(time.Now()))
	switch {
	case err != nil || len(answers) != len(ops):
		answers = slices.Repeat([]*kvv1.Answer{Unanswered(target, ops[0].Kind, err)}, len(ops))
	case !slices.ContainsFunc(answers, SuggestsAnotherLeader):
		s.found()
	case kindOf(answers[0]) == kverr.Unavailable:
		s.unavailable(target.Shard)
	}
	return l.Settle(ctx, answers)
}

// choose returns the node that most likely leads a shard, if there is one worth trying.
func (s *Search) choose(record *kvv1.ShardRecord) Target {
	shard := shardmap.ShardID(record.GetShard())
	leader := s.Tracker.Leader(shard).Node
	isLeader := func(r *kvv1.Replica) bool { return r.GetNodeId() == string(leader) }
	// Without a replica, the hint may name a node that has long left the shard. A member knows better.
	if s.retries == 0 && !slices.ContainsFunc(record.GetReplicas(), isLeader) && !s.Tracker.hosts(shard) {
		leader = ""
	}
	node := s.Next(leader, func() []shardmap.Replica {
		if s.AvoidDoubt && s.Tracker.hosts(shard) {
			return nil
		}
		rec, _ := wire.RecordFromProto(record) // without a descriptor there is nobody to ask
		return rec.Replicas
	})
	return Target{Node: node, Shard: shard}
}

// wait pauses after a refusal, and reports whether there is time for another round.
func (s *Search) wait(ctx context.Context, leaderChanged <-chan struct{}, until time.Time, refusal *kvv1.Error) bool {
	asked := time.Duration(refusal.RetryAfterUs) * time.Microsecond
	left := time.Until(until)
	if left <= asked {
		return false
	}
	pause := max(s.Pause(), asked)
	timer := time.NewTimer(min(pause, left))
	defer timer.Stop()
	select {
	case <-timer.C:
		return pause < left && ctx.Err() == nil
	case <-leaderChanged:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// WithoutRefusal returns the operation for a request that may have been applied already. Its own writes
// would make it look outdated (TX13). An earlier attempt may still be reading op.
func WithoutRefusal(op *kvv1.Operation) *kvv1.Operation {
	if op.Txn.GetRefuseOutdated() {
		op = proto.CloneOf(op)
		op.Txn.RefuseOutdated = false
	}
	return op
}
