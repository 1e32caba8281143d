package executor

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// Timeout is how long Do keeps trying, except for X5, X7, X8, expensive reads and slow disks. It covers an election.
	Timeout = 5 * time.Second

	// clockMargin extends the lifetime of request ids, since clocks differ.
	clockMargin = 30 * time.Second
	// maxLanes bounds the shards that one call uses at the same time.
	maxLanes = 16
)

// Mode adjusts a call of Do. The zero value serves every operation, wherever its leader is.
type Mode struct {
	// Redirect, if set, is asked before the operations of a shard are first forwarded. If it returns
	// true, they are answered with NOT_LEADER and that leader instead. It may be called concurrently.
	Redirect func(shardmap.LeaderHint) bool
	// Spread lets a follower on this node serve plain gets, with the answers that the leader would give.
	// It is not combined with Redirect.
	Spread bool
	// IdempotencyKey makes identical writes of one user with this key take effect once, through any
	// node. A repeated call gets the first result. It is meant for calls with one operation.
	IdempotencyKey string
	// RefuseReuse fails a write with wire.ErrReusedID if its shard remembers a different one with the
	// same IdempotencyKey and the same keys.
	RefuseReuse bool
	// Memory, if set, is charged with the values in the answers. Reads that it has no room for are
	// refused. The results of writes are returned in any case, so the caller must bound their number, and
	// writes that return values are refused while the node's memory is nearly full.
	Memory *clientmem.Account
	// RetryTimeout, if set, ends the retries of a batch after that time, unless one of its writes is in doubt.
	// Unlike a deadline, it therefore causes no unknown outcomes.
	RetryTimeout time.Duration
	// Abandoned, if set, is asked before each attempt at a batch with pops. If it returns true, the pops are
	// given up, and the other writes continue (X6), but without the time of X7. It may be called concurrently.
	Abandoned func() bool
	// Waiting, if set, observes the wait for each shard.
	Waiting WaitFunc
}

// WaitFunc is called when the operations of a shard begin. Its result is called when they end, and is told
// whether the shard has served the first. Both may be called concurrently.
type WaitFunc func(shardmap.ShardID) (done func(served bool))

// call is one Do in progress.
type call struct {
	*Executor
	mode    Mode
	began   time.Time
	ends    time.Time // the first deadline of each lane
	answers []*kvv1.Answer
	only    lane // spares the usual call an allocation

	routedBy      *shardmap.Map
	syncAllowance time.Duration // added to the deadline and to each forwarded attempt
}

// Do runs operations and returns their answers in the same order. Different shards are served
// concurrently; see X2 for the order of effects. Do takes over the operations, and fills in their
// request ids.
func (e *Executor) Do(ctx context.Context, ops []*kvv1.Operation, mode Mode) []*kvv1.Answer {
	m, err := e.admit(ctx)
	if err != nil {
		return slices.Repeat([]*kvv1.Answer{failure(err)}, len(ops))
	}
	now := time.Now()
	c := &call{Executor: e, mode: mode, routedBy: m, began: now, answers: make([]*kvv1.Answer, len(ops)), syncAllowance: e.allowanceFor(ops)}
	c.ends = now.Add(Timeout + c.syncAllowance)
	if at, ok := ctx.Deadline(); ok && at.Before(c.ends) {
		c.ends = at
	}
	defer chargeRewritten(ctx, ops, c.answers)
	if c.fillOnlyLane(ops) {
		c.only.run(ctx)
		return c.answers
	}
	var running errgroup.Group
	running.SetLimit(maxLanes)
	for _, l := range c.lanes(ops) {
		running.Go(func() error { l.run(ctx); return nil })
	}
	_ = running.Wait() // the errors are in the answers
	return c.answers
}

// chargeRewritten charges the caller for what only the shards know of the cost of its writes (UL7).
func chargeRewritten(ctx context.Context, ops []*kvv1.Operation, answers []*kvv1.Answer) {
	for i, a := range answers {
		if bytes := a.GetRewrittenBytes(); bytes > 0 {
			access.From(ctx).Usage.ChargeRewritten(int(bytes), userlimit.RenewalOf(ops[i]))
		}
	}
}

// fillOnlyLane is lanes for the usual case, in which all operations belong to one shard.
func (c *call) fillOnlyLane(ops []*kvv1.Operation) bool {
	l := &c.only
	*l = lane{call: c, pending: make([]leadersearch.Progress, len(ops))}
	for i, op := range ops {
		shard := ShardOf(c.routedBy, op)
		if i > 0 && shard != l.shard {
			return false
		}
		l.shard, l.pending[i].Index = shard, i
	}
	l.ops = slices.Clone(ops)
	return true
}

// lanes groups operations by shard.
func (c *call) lanes(ops []*kvv1.Operation) (lanes []*lane) {
	byShard := make(map[shardmap.ShardID]*lane)
	laneOf := make([]*lane, len(ops))
	for i, op := range ops {
		shard := ShardOf(c.routedBy, op)
		l := byShard[shard]
		if l == nil {
			l = &lane{call: c, shard: shard}
			byShard[shard], lanes = l, append(lanes, l)
		}
		laneOf[i] = l
		l.batch++ // until the lane runs and divides them
	}
	for _, l := range lanes {
		l.ops, l.pending = make([]*kvv1.Operation, 0, l.batch), make([]leadersearch.Progress, 0, l.batch)
	}
	for i, l := range laneOf {
		l.ops, l.pending = append(l.ops, ops[i]), append(l.pending, leadersearch.Progress{Index: i})
	}
	return lanes
}

// idLifetime is how long a shard accepts the request ids of a batch.
func (c *call) idLifetime(ops []*kvv1.Operation) uint64 {
	lifetime := Timeout + c.syncAllowance + clockMargin
	if c.mode.IdempotencyKey != "" {
		lifetime += state.IdempotencyWindow
	} else if slices.ContainsFunc(ops, Pops) {
		lifetime += popTimeout
	} else if slices.ContainsFunc(ops, isLarge) {
		lifetime += largeWriteTimeout
	}
	return uint64(lifetime.Microseconds())
}

// identify gives each write of a batch its request id. This node's clock only proposes a lifetime: the
// leader prolongs that of an idempotency key, and a shard that refuses one tells its time.
func (c *call) identify(ctx context.Context, ops []*kvv1.Operation, numbers block, lifetime uint64) (err error) {
	notAfter := c.opts.Clock.WallMicros() + lifetime
	for i, op := range ops {
		if c.mode.IdempotencyKey == "" {
			op.ClientId, op.Number, op.LowestOpen = numbers.client.id, numbers.first+uint64(i), numbers.lowestOpen
		} else if op.ClientId, op.Number, err = idempotentID(access.From(ctx).Name(), c.mode.IdempotencyKey, op); err != nil {
			return err
		}
		if c.mode.RefuseReuse { // only now, or the request id would depend on it
			op.IdempotencyKeyHash = hashOfKey(access.From(ctx).Name(), c.mode.IdempotencyKey)
		}
		op.NotAfterUs = notAfter
		if c.mode.IdempotencyKey != "" { // an earlier call may have applied it
			ops[i] = leadersearch.WithoutRefusal(op)
		}
	}
	return nil
}

// ShardOf returns the shard that a map assigns to an operation, or 0 if it has none.
func ShardOf(m *shardmap.Map, op *kvv1.Operation) shardmap.ShardID {
	record, _ := m.Lookup(slotOf(op))
	return record.Shard
}

func slotOf(op *kvv1.Operation) shardmap.Slot { return shardmap.SlotOf(kvop.Key(op)) }

func isWrite(op *kvv1.Operation) bool { return op.Kind != kvv1.OperationKind_OPERATION_KIND_GET }

func failure(err error) *kvv1.Answer { return &kvv1.Answer{Error: wire.ErrorToProto(err)} }

func kindOf(a *kvv1.Answer) kverr.Kind { return kverr.Kind(a.GetError().GetKind()) }
