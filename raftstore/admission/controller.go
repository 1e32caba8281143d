package admission

import (
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/diskspace"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Disk is the part of diskspace.Guard that admission needs.
type Disk interface {
	Level() diskspace.Level
	Status() diskspace.Status
	InReserve() bool
	TakesFlush() bool
	ReserveSpent() bool
}

// Options configure a Controller. All are required.
type Options struct {
	Node           shardmap.NodeID
	Name, Dir      string // of the node, for errors
	Disk           Disk
	Stalling       func() bool // whether either database is in a write stall
	ClusterVersion func() int
	Now            func() time.Time
	Logger         *slog.Logger
}

// Controller admits the writes of one node. It is safe for concurrent use.
type Controller struct {
	opts Options
	// On a critical disk, leaders and followers have separate limiters, because clients may ask for
	// more deletes than there can be, and the node must still follow.
	deletes, entries *rate.Limiter
	copies           copyBudget

	stateNearStall, logNearStall, logsFull atomic.Bool
}

// New returns a controller.
func New(o Options) *Controller {
	return &Controller{opts: o, deletes: rate.NewLimiter(reserveRate, reserveBurst), entries: rate.NewLimiter(reserveRate, reserveBurst)}
}

// Shard is a shard that this node leads.
type Shard struct {
	ID     shardmap.ShardID
	Quorum Quorum
}

// Check returns why the operation would be refused now, or nil. It charges nothing.
func (c *Controller) Check(s Shard, op *state.Op) error {
	if c.unpressed(s) {
		return nil
	}
	return c.check(s, c.spaceLevel(s), op, c.effectOf(op))
}

// Admit takes all operations of a write or none, and charges them. It sets Measured on those that the
// state machine must refuse if they grow the data.
func (c *Controller) Admit(s Shard, ops []state.Op) error {
	if c.unpressed(s) {
		return nil
	}
	level, effects := c.spaceLevel(s), make([]Effect, len(ops))
	for i := range ops {
		effects[i] = c.effectOf(&ops[i])
		if err := c.check(s, level, &ops[i], effects[i]); err != nil {
			return err
		}
	}
	if level == diskspace.OK || s.ID == shardmap.SystemShard {
		return nil
	}
	if level == diskspace.Critical && !c.deletes.AllowN(c.opts.Now(), costInReserve(ops)) {
		return c.errNoSpace(s)
	}
	for i, effect := range effects {
		if effect == Moves {
			ops[i].Measured = true
		}
		if effect >= Copies {
			c.copies.charge(c.opts.Now(), c.copyRate(), state.OpSize(&ops[i]))
		}
	}
	return nil
}

// Urgent reports whether operations finish work, or free space that the shard lacks. They then do not
// wait for flow control (FC2).
func (c *Controller) Urgent(s Shard, ops []state.Op) bool {
	most := Finishes
	if c.ShortOfSpace(s) {
		most = Copies
	}
	for i := range ops {
		if effectOfForm(&ops[i]) > most {
			return false
		}
	}
	return true
}

// unpressed is the usual case, in which everything is admitted.
func (c *Controller) unpressed(s Shard) bool {
	return c.opts.Disk.Level() == diskspace.OK && s.Quorum == 0 && !c.NearStall() && !c.LogsFull()
}

// effectOf counts a move as an addition where it cannot be measured. A step sees only a part of its
// transaction, so its coordinator has to ask for the measurement.
func (c *Controller) effectOf(op *state.Op) Effect {
	effect := EffectOf(op)
	if effect == Moves && !op.Measured && (op.Step != nil || c.opts.ClusterVersion() < shardmap.FullDiskLevel) {
		return Adds
	}
	return effect
}

func (c *Controller) check(s Shard, level diskspace.Level, op *state.Op, effect Effect) error {
	if err := c.checkSpace(s, level, op, effect); err != nil {
		return err
	}
	return c.checkStall(s, effect)
}

func (c *Controller) refusal(s Shard, kind kverr.Kind, retryAfter time.Duration, message string) error {
	return &kverr.Error{Kind: kind, Shard: uint64(s.ID), Node: string(c.opts.Node), RetryAfter: retryAfter, Message: message}
}
