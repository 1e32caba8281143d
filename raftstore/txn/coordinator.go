package txn

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// MaxShards is how many shards one transaction may touch. After a conflict they are locked one after
// another, so the first ones stay locked for that many Raft rounds.
const MaxShards = 128

const (
	// prepareTimeout is how long a transaction holds its locks while a shard does not vote.
	prepareTimeout = time.Second
	// finishTimeout bounds each later step, whatever the request's deadline is. Then recovery takes over.
	finishTimeout = 3 * time.Second
	// retryPause is between two tries of a step that may be repeated.
	retryPause = 10 * time.Millisecond
)

// Shards reaches the leaders of all shards.
type Shards interface {
	// ArcOf returns the slots that probably share a shard with this one.
	ArcOf(shardmap.Slot) shardmap.Arc
	// Apply has the shard that owns a slot apply the step that build returns for the shard's arc. Until
	// ctx ends it follows redirects, calling build again, but it never repeats a step that may have
	// been applied. Otherwise it is like Shard.Apply.
	Apply(ctx context.Context, slot shardmap.Slot, build func(shardmap.Arc) state.Op) (state.Result, error)
}

// Shard is a replica on this node.
type Shard interface {
	Arc() shardmap.Arc
	// Apply proposes a step, and waits for the locks and cache leases that are in its way. The verdicts
	// that say nothing about the step itself, such as WrongShard, become errors. An error of any kind
	// but OutcomeUnknown means that the step was not applied and will not be.
	Apply(ctx context.Context, op state.Op) (state.Result, error)
}

// Options configure a Coordinator.
type Options struct {
	Shards     Shards
	Locks      *locks.Monitor // of this node's replicas
	Random     io.Reader      // seeds the attempt ids; only New reads it
	Failpoints *failpoint.Set // may be nil
}

// Coordinator runs and recovers the transactions of one node. It is safe for concurrent use.
type Coordinator struct {
	opts    Options
	commits gate
	counts  struct{ committed, conflicts, failed, inDoubt, recovered, fallbacks atomic.Uint64 }

	mu      sync.Mutex
	random  *rand.ChaCha8
	running map[state.AttemptID]bool // recovery leaves these alone
}

// New returns a coordinator. Its owner must run Recover.
func New(opts Options) (*Coordinator, error) {
	var seed [32]byte
	if _, err := io.ReadFull(opts.Random, seed[:]); err != nil {
		return nil, kverr.New(kverr.Internal, "seed the transaction ids: %w", err)
	}
	return &Coordinator{opts: opts, random: rand.NewChaCha8(seed), running: make(map[state.AttemptID]bool)}, nil
}

// Stats counts attempts by how they ended.
type Stats struct {
	Committed uint64 // decided, in either branch or with a refusal such as NotANumber
	Conflicts uint64 // aborted because a shard was overloaded, a lock was held for too long, or it was outdated
	Failed    uint64 // aborted for another reason, such as a shard without a leader
	InDoubt   uint64 // left to recovery with an unknown outcome
	Recovered uint64 // finished or released here after their coordinator had gone
	Fallbacks uint64 // replaced by an attempt that locks in slot order
}

// Stats returns the current counts.
func (c *Coordinator) Stats() Stats {
	n := &c.counts
	return Stats{n.committed.Load(), n.conflicts.Load(), n.failed.Load(), n.inDoubt.Load(), n.recovered.Load(), n.fallbacks.Load()}
}

// Outcome is the answer to a transaction. Its Version is 0, except where that holds shard time.
type Outcome struct {
	state.Result
	Versions     []ArcVersion
	VersionsLost bool // some leaves have 0 for the version of the transaction's write
}

// ArcVersion is a version of a shard that reflects the transaction, and the shard's slots at that time.
type ArcVersion struct {
	Arc     shardmap.Arc
	Version uint64
}

// Run makes one attempt at op, and a second if the first has to fall back or is outdated. The Txn of op
// must be valid. home is the replica of its lowest slot.
//
// Run calls answer exactly once, and then returns when it has cleaned up. It takes no new locks after
// the deadline, and gives up everything when ctx ends. An error of any kind but OutcomeUnknown means
// that this attempt was not applied and will not be.
func (c *Coordinator) Run(ctx context.Context, home Shard, op state.Op, deadline time.Time, answer func(Outcome, error)) {
	c.RunChecked(ctx, home, op, nil, deadline, answer)
}

// RunChecked is Run for a transaction that may also compare ranges. If it does not, check is nil.
func (c *Coordinator) RunChecked(ctx context.Context, home Shard, op state.Op, check RangeCheck, deadline time.Time, answer func(Outcome, error)) {
	// Reservations are taken in slot order like locks, and a fallback would give them up.
	parallel := op.Txn.Locking.Reservation == 0
	c.runAttempts(ctx, home, op, check, parallel, deadline, answer)
}

// runAttempts begins with a parallel or an ordered attempt.
func (c *Coordinator) runAttempts(ctx context.Context, home Shard, op state.Op, check RangeCheck, parallel bool, deadline time.Time, answer func(Outcome, error)) {
	measured := op.Measured
	var outdated *kverr.Outdated
	for {
		// A fallback has a new id, so that a late release of the first attempt's locks cannot end its own.
		a := &attempt{Coordinator: c, id: c.newAttempt(), request: op.Request, deadline: deadline, plan: newPlan(op.Txn)}
		a.plan.measured, a.check = measured, check
		a.plan.prepaid = op.Prepaid
		if outdated == nil {
			a.plan.endsEarly = mayEndEarly(op.Txn)
		} else {
			a.planFailure(outdated)
		}
		out, err := a.run(ctx, home, parallel)
		// Each shard sees only its part of a move, so one that is low on space has to refuse it at first.
		mayFit := kverr.KindOf(err) == kverr.NoSpace && !measured && op.MayFit()
		if mayFit && a.cleanUpInTime(ctx) {
			c.release(a.id)
			measured = true
			continue
		}
		if o, ok := errors.AsType[*kverr.Outdated](err); ok && !op.Txn.RefuseOutdated {
			if a.cleanUpInTime(ctx) {
				c.release(a.id)
				outdated = o
				continue
			}
			err = aborted(errors.New("its deadline expired before its failed comparison was recorded"))
		}
		if errors.Is(err, errFallBack) {
			c.opts.Failpoints.Hit(failpoint.TxnRefused)
			if a.cleanUpInTime(ctx) {
				c.counts.fallbacks.Add(1)
				c.release(a.id)
				parallel = false
				continue
			}
			err = aborted(errors.New("its deadline expired before it could lock all its keys"))
		}
		c.count(out, err)
		answer(out, err)
		a.cleanUp(ctx)
		c.release(a.id)
		return
	}
}

func (c *Coordinator) count(out Outcome, err error) {
	switch kverr.KindOf(err) {
	case kverr.None:
		if out.Verdict.Decided() && !out.Repeated {
			c.counts.committed.Add(1)
		}
	case kverr.NotLeader, kverr.WrongShard: // a redirect
	case kverr.Overloaded, kverr.Conflict:
		c.counts.conflicts.Add(1)
	case kverr.OutcomeUnknown:
		c.counts.inDoubt.Add(1)
	default:
		c.counts.failed.Add(1)
	}
}

// newAttempt returns a new id, which is claimed.
func (c *Coordinator) newAttempt() (id state.AttemptID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = c.random.Read(id[:]) // it cannot fail
	c.running[id] = true
	return id
}

// claim reports whether nobody on this node works on the attempt. The caller must then release it.
func (c *Coordinator) claim(id state.AttemptID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	free := !c.running[id]
	c.running[id] = true
	return free
}

func (c *Coordinator) release(id state.AttemptID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.running, id)
}
