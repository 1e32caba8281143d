package executor

import (
	"context"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/shardmap"
)

// minAttemptTime is the least time before the deadline in which a retry is still worth sending.
const minAttemptTime = 10 * time.Millisecond

// busyAttemptTime is the least time that the retry of a write gets on a busy shard. It covers a wait in a lock
// queue and a commit. If the deadline cut it short, every write that is still waiting would end in doubt.
const busyAttemptTime = 2 * time.Second

// lane runs the operations of one shard, one batch after another (X2). For leadersearch.Lane, only the
// current batch is open.
type lane struct {
	*call
	shard       shardmap.ShardID
	ops         []*kvv1.Operation       // not yet answered, in order
	pending     []leadersearch.Progress // parallel to ops
	batch       int                     // how many of them belong to the current batch
	started     bool                    // an attempt may have had an effect, so it is too late for a redirect
	deadline    time.Time               // of all batches
	until       time.Time               // the deadline of the current batch
	attemptEnds time.Time               // that of its current attempt
	ids         block                   // its request ids
	idLife      uint64                  // their lifetime
}

func (l *lane) run(ctx context.Context) {
	l.deadline = l.ends
	if l.mode.Waiting != nil && len(l.ops) > 0 {
		done, first := l.mode.Waiting(l.shard), l.pending[0].Index
		defer func() { done(kindOf(l.answers[first]).Decided()) }()
	}
	for len(l.ops) > 0 {
		if err := l.runBatch(ctx); err != nil {
			l.abandon(err)
			return
		}
	}
}

// runBatch returns an error if the remaining operations must not be tried.
func (l *lane) runBatch(ctx context.Context) error {
	if l.until.After(l.deadline) && time.Now().After(l.deadline) { // only the previous batch had more time
		return leadersearch.ErrTooLate
	}
	l.batch, l.until = l.opts.Local.BatchLen(l.ops), l.deadline
	if isWrite(l.ops[0]) {
		l.ids = l.numbers.open(l.shard, l.batch)
		defer l.numbers.close(l.ids)
		l.idLife = l.idLifetime(l.ops[:l.batch])
		if err := l.identify(ctx, l.ops[:l.batch], l.ids, l.idLife); err != nil {
			return err
		}
	}
	search := leadersearch.Search{Skip: l.opts.Self, Tracker: l.opts.Local.Leaders()}
	return search.Run(ctx, l)
}

// Open implements leadersearch.Lane.
func (l *lane) Open() ([]*kvv1.Operation, []leadersearch.Progress) {
	return l.ops[:l.batch], l.pending[:l.batch]
}

func (l *lane) inDoubt() bool { return leadersearch.InDoubt(l.pending[:l.batch]) }

// RetryUntil implements leadersearch.Lane.
func (l *lane) RetryUntil(ctx context.Context) time.Time {
	l.extendForReservation(ctx)
	l.extendForPops()
	l.extendForLargeWrites(ctx)
	if l.mode.RetryTimeout > 0 && time.Since(l.began) >= l.mode.RetryTimeout && !l.inDoubt() {
		return time.Time{}
	}
	return l.until.Add(-minAttemptTime)
}

// Serve implements leadersearch.Lane.
func (l *lane) Serve(ctx context.Context) ([]*kvv1.Answer, error) {
	if isWrite(l.ops[0]) && !l.inDoubt() { // also for a retry, since the pops so far may have filled the memory
		if err := l.admitResults(); err != nil {
			return nil, err
		}
	}
	if err := l.dropAbandonedPops(); err != nil || l.batch == 0 {
		return nil, err
	}
	if l.batch > 1 { // A replica that is behind a merge must not take a part of the batch (X2).
		record, _ := l.routedBy.Shard(l.shard)
		l.ops[0].ArcEpoch = record.ArcEpoch
	}
	l.attemptEnds = l.until
	if kindOf(l.pending[0].Last) == kverr.Overloaded && isWrite(l.ops[0]) && time.Until(l.until) < busyAttemptTime {
		l.attemptEnds = deadlineWithin(ctx, busyAttemptTime)
	}
	answers := l.serveLocally(ctx, l.attemptEnds) // X1
	if l.redirects(answers) {
		for _, p := range l.pending { // later batches must not overtake this one
			l.answers[p.Index] = answers[0]
		}
		l.ops, l.pending = nil, nil
		l.batch = 0
		return nil, nil
	}
	l.started = true
	return answers, nil
}

// deadlineWithin returns the time after d, or the deadline of ctx if that is earlier.
func deadlineWithin(ctx context.Context, d time.Duration) time.Time {
	if at, ok := ctx.Deadline(); ok && time.Until(at) < d {
		return at
	}
	return time.Now().Add(d)
}

func isNotLeader(a *kvv1.Answer) bool { return kindOf(a) == kverr.NotLeader }

// redirects reports whether the caller sends its client to the leader that all answers name.
func (l *lane) redirects(answers []*kvv1.Answer) bool {
	if l.started || l.mode.Redirect == nil || !isNotLeader(answers[0]) {
		return false
	}
	hint, err := wire.HintFromProto(answers[0].Leader)
	differs := func(a *kvv1.Answer) bool { return !isNotLeader(a) || a.Leader.GetShard() != uint64(hint.Shard) }
	return err == nil && hint.Node != l.opts.Self && !slices.ContainsFunc(answers, differs) && l.mode.Redirect(hint)
}

// Send implements leadersearch.Lane.
func (l *lane) Send(ctx context.Context, target leadersearch.Target, timeout time.Duration) ([]*kvv1.Answer, error) {
	once, cancel := context.WithTimeout(ctx, min(timeout+l.syncAllowance, time.Until(l.attemptEnds)))
	defer cancel()
	leaders := l.opts.Local.Leaders()
	target.Repeatable = !slices.ContainsFunc(l.ops[:l.batch], func(op *kvv1.Operation) bool { return !kvserver.Repeatable(op) })
	once, done := leaders.Attempt(once, target)
	answers, leader, err := l.opts.Peers.ForwardBatch(once, target.Node, l.ops[:l.batch])
	done()
	if kverr.KindOf(err) == kverr.TooLarge && !isWrite(l.ops[0]) {
		answers, leader, err = l.forwardExpensive(ctx, target)
	}
	if hint, err := wire.HintFromProto(leader); err == nil {
		leaders.Learn(hint)
	}
	return answers, err
}

// Settle implements leadersearch.Lane.
func (l *lane) Settle(ctx context.Context, answers []*kvv1.Answer) error {
	answers = answers[:l.withinBudget(answers)]
	if err := l.charge(answers); err != nil {
		return err
	}
	served := l.servedSlots(answers)
	doubted := l.doubtedSlots(answers)
	prepaid := l.settleRemovals(ctx, answers)
	l.batch = 0
	for i, a := range answers {
		op, p, kind := l.ops[i], l.pending[i], kindOf(a)
		p.Note(a)
		retry := prepaid[i] || kind.Transient() || kind == kverr.NoSpace && (op.Prepaid || p.InDoubt && Pops(op)) // AD8, X5
		if kind == kverr.Expired && !p.InDoubt && a.ShardTimeUs != 0 {                                            // the shard's time differs from this node's
			op.NotAfterUs, retry = a.ShardTimeUs+l.idLife, true
		}
		switch {
		case !isWrite(op) && omitsValue(a) && len(served) > 0:
			p.Last = failure(kverr.New(kverr.TooLarge, "the values on one shard exceed %d bytes; read fewer keys at a time", l.Limits().MaxInFlightBytes))
		case !p.InDoubt && i < doubted[slotOf(op)]: // a later write may have been applied without this one
		case retry && i >= served[slotOf(op)]: // otherwise the retry would change the order within the slot
			l.ops[l.batch], l.pending[l.batch] = op, p
			l.batch++
			continue
		}
		l.finish(p)
	}
	l.ops, l.pending = slices.Delete(l.ops, l.batch, len(answers)), slices.Delete(l.pending, l.batch, len(answers))
	return nil
}

// omitsValue reports whether a shard has read a key, but had no room for the value. A shard that refuses
// the read, for example because of a lock, does not report its version.
func omitsValue(a *kvv1.Answer) bool { return kindOf(a) == kverr.Overloaded && a.ShardVersion != 0 }

// withinBudget returns how many answers count. A shard omits reads of collections once earlier ones have used
// the budget of their batch. The first omitted read then begins the next batch, which keeps the order (X2).
// After a split, it may follow reads that the other shard has refused.
func (l *lane) withinBudget(answers []*kvv1.Answer) int {
	served := false
	for i, a := range answers {
		if served && kindOf(a) == kverr.Overloaded && !isWrite(l.ops[i]) && kvop.IsCommand(l.ops[i]) {
			return i
		}
		served = served || kindOf(a).Decided()
	}
	return len(answers)
}

// doubtedSlots returns the position of the last write with an unknown outcome, for each slot that has one.
func (l *lane) doubtedSlots(answers []*kvv1.Answer) (last map[shardmap.Slot]int) {
	for i, a := range answers {
		if kindOf(a) != kverr.OutcomeUnknown || !isWrite(l.ops[i]) {
			continue
		}
		if last == nil {
			last = make(map[shardmap.Slot]int)
		}
		last[slotOf(l.ops[i])] = i
	}
	return last
}

// servedSlots returns the slots of the decided operations, if the batch has other operations too. For each,
// it has the position from which operations can be retried. The reads of a slot must see one state.
func (l *lane) servedSlots(answers []*kvv1.Answer) map[shardmap.Slot]int {
	if !slices.ContainsFunc(answers, func(a *kvv1.Answer) bool { return !kindOf(a).Decided() }) {
		return nil
	}
	served := make(map[shardmap.Slot]int)
	for i, a := range answers {
		switch op := l.ops[i]; {
		case !kindOf(a).Decided():
		case isWrite(op):
			served[slotOf(op)] = i + 1
		default:
			served[slotOf(op)] = len(answers)
		}
	}
	return served
}

// admitResults refuses writes that return values while there is no room for any. Once they are applied, it
// is too late for that.
func (l *lane) admitResults() error {
	returnsValues := func(op *kvv1.Operation) bool { return kvserver.ReturnedValues(op) > 0 }
	if l.mode.Memory == nil || !slices.ContainsFunc(l.ops[:l.batch], returnsValues) {
		return nil
	}
	return l.mode.Memory.Admit()
}

func (l *lane) charge(answers []*kvv1.Answer) error {
	bytes := 0
	for _, a := range answers {
		bytes += kvserver.ValueBytes(a)
	}
	if l.mode.Memory == nil || bytes == 0 {
		return nil
	}
	if isWrite(l.ops[0]) {
		l.mode.Memory.Adjust(bytes) // the writes are applied, so their results go out in any case
		return nil
	}
	return l.mode.Memory.Reserve(bytes)
}

// finish gives an operation its final answer (X4).
func (l *lane) finish(p leadersearch.Progress) { l.answers[p.Index] = p.Final(l.shard) }

// abandon ends all remaining operations. After the deadline, those that were tried keep their last refusal.
func (l *lane) abandon(err error) {
	abandoned := failure(err)
	for _, p := range l.pending {
		if p.Last == nil || kverr.KindOf(err) != kverr.Deadline {
			p.Last = abandoned
		}
		l.finish(p)
	}
}
