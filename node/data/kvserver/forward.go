package kvserver

import (
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/shardmap"
)

// maxLeaderWait bounds how long a unary call waits for a shard to get a leader;
// half of the caller's time left bounds it too, so that the call can still be
// served, or refused with the reason.
const maxLeaderWait = 4 * time.Second

// unaryLane is the leadersearch.Lane of a unary call. Its client has chosen the deadline and the request
// ID, if there is one, and retries by itself. The lane therefore only looks for the leader.
type unaryLane struct {
	server   *Server
	op       [1]*kvv1.Operation
	progress [1]leadersearch.Progress
	answer   [1]*kvv1.Answer
	open     int // 1 or 0
	giveUp   time.Time
	reason   *kvv1.Answer // why a replica was last unavailable, such as "no quorum since …"
}

// serveOrForward serves op here or on the leader, which is one hop away (K4).
func (s *Server) serveOrForward(ctx context.Context, op *kvv1.Operation) *kvv1.Answer {
	l := &unaryLane{server: s, op: [1]*kvv1.Operation{op}, open: 1}
	l.restartWait(ctx)
	search := leadersearch.Search{Skip: s.opts.Self, Tracker: s.leaders, AvoidDoubt: !isRead(op)}
	p := &l.progress[0]
	if err := search.Run(ctx, l); err != nil && l.reason != nil {
		p.Last = l.reason
	}
	a := p.Final(shardmap.ShardID(p.Last.Error.GetShard()))
	if a.Error != nil && a.Error.NodeId == "" {
		a.Error.NodeId = string(s.opts.Self)
	}
	return a
}

// Open implements leadersearch.Lane.
func (l *unaryLane) Open() ([]*kvv1.Operation, []leadersearch.Progress) {
	return l.op[:l.open], l.progress[:l.open]
}

// Serve implements leadersearch.Lane. A follower here may serve the first attempt at a get.
func (l *unaryLane) Serve(ctx context.Context) ([]*kvv1.Answer, error) {
	op := l.op[0]
	setTimeLeft(ctx, op)
	spread := l.progress[0].Last == nil && MaySpread(op)
	op.Spread = spread
	a := l.server.serveHere(ctx, l.op[:])
	op.Spread = false
	if spread && a.Error != nil { // The follower may have waited for a silent leader.
		l.restartWait(ctx)
	}
	return l.answered(a), nil
}

// Send implements leadersearch.Lane. Only a get times out early, since a write would be left in doubt.
func (l *unaryLane) Send(ctx context.Context, target leadersearch.Target, timeout time.Duration) ([]*kvv1.Answer, error) {
	op := l.op[0]
	attempt := ctx
	deadline, limited := ctx.Deadline()
	impatient := isRead(op) && (!limited || timeout < time.Until(deadline))
	if impatient {
		var cancel context.CancelFunc
		attempt, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	target.Repeatable = Repeatable(op)
	attempt, done := l.server.leaders.Attempt(attempt, target)
	defer done()
	a, err := l.server.forwardTo(attempt, target.Node, op)
	if impatient && a.GetError().GetKind() == kvv1.ErrorKind_ERROR_KIND_DEADLINE { // only that of the attempt
		l.restartWait(ctx)
		return nil, wire.ErrorFromProto(a.Error)
	}
	if attempt.Err() != nil {
		l.restartWait(ctx)
	}
	if a == nil {
		return nil, err
	}
	return l.answered(a), nil
}

// answered takes what a node has said.
func (l *unaryLane) answered(a *kvv1.Answer) []*kvv1.Answer {
	if a.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_UNAVAILABLE {
		l.reason = a
	}
	l.answer[0] = a
	return l.answer[:]
}

// Settle implements leadersearch.Lane. A write that may have been applied is sent again only under its
// request ID (K5).
func (l *unaryLane) Settle(_ context.Context, answers []*kvv1.Answer) error {
	a := answers[0]
	l.progress[0].Note(a)
	resend := a.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_OUTCOME_UNKNOWN && l.op[0].Number != 0
	if !resend && !leadersearch.SuggestsAnotherLeader(a) {
		l.open = 0
	}
	return nil
}

// RetryUntil implements leadersearch.Lane.
func (l *unaryLane) RetryUntil(context.Context) time.Time {
	if l.server.stopped() {
		return time.Time{}
	}
	return l.giveUp
}

// restartWait begins the wait for a leader. The time that a silent one has taken does not count.
func (l *unaryLane) restartWait(ctx context.Context) {
	left := DefaultTimeLeft
	if at, ok := ctx.Deadline(); ok {
		left = time.Until(at)
	}
	l.giveUp = time.Now().Add(min(left/2, maxLeaderWait))
}

// Repeatable reports whether sending an operation again has no further effect and gives the same answer.
// The request table does not keep large values that a write returns.
func Repeatable(op *kvv1.Operation) bool {
	return isRead(op) || op.Number != 0 && ReturnedValues(op) == 0
}

var errNoPeers = kverr.New(kverr.Unavailable, "this server forwards nothing")

// forwardTo sends op to a node. If it returns no answer, the error is as for Peers.Forward.
func (s *Server) forwardTo(ctx context.Context, node shardmap.NodeID, op *kvv1.Operation) (*kvv1.Answer, error) {
	if s.opts.Peers == nil {
		return nil, errNoPeers
	}
	setTimeLeft(ctx, op)
	a, err := s.opts.Peers.Forward(ctx, node, op)
	if kverr.KindOf(err) != kverr.Unavailable {
		s.counters.forwarded.Add(1)
	}
	if err != nil || a == nil {
		return nil, err
	}
	if a.Error == nil {
		a.ServedBy = kvv1.ServedBy_SERVED_BY_FORWARD
	}
	if h, err := wire.HintFromProto(a.Leader); err == nil {
		s.PushLeader(h)
	}
	return a, nil
}

// setTimeLeft writes what is left of ctx's time into op; at least 1 µs, since 0
// would mean the default.
func setTimeLeft(ctx context.Context, op *kvv1.Operation) {
	if at, ok := ctx.Deadline(); ok {
		op.TimeLeftUs = uint64(max(time.Until(at), time.Microsecond) / time.Microsecond)
	}
}
