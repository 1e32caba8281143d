package admission

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/admission/flow"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/storage/diskspace"
	"github.com/ringfort/ringfort/shardmap"
)

// Replica admits the requests of one replica. It is safe for concurrent use.
type Replica struct {
	Writes, Reads Account
	Flow          *flow.Replica

	node   *Controller
	shard  shardmap.ShardID
	quorum atomic.Uint32
}

// NewReplica returns the admission of a replica on the controller's node.
func (c *Controller) NewReplica(shard shardmap.ShardID, log flow.Log) *Replica {
	return &Replica{
		Writes: Account{node: &c.writes}, Reads: Account{node: &c.reads},
		Flow: c.Flow.NewReplica(log, shard == shardmap.SystemShard), node: c, shard: shard,
	}
}

// Admit takes all operations of a write or none. An urgent write does not wait for flow control. The
// caller then charges the write to Writes as it queues it.
func (r *Replica) Admit(w *replica.Write, leader *flow.Leader) (urgent bool, err error) {
	err = r.admitEffects(w.Ops)
	if err != nil {
		return false, err
	}
	if r.Urgent(w.Ops) {
		return true, nil
	}
	return false, r.checkPace(leader, w.Deadline)
}

// Check returns why the operation would be refused now, or nil. It charges nothing.
func (r *Replica) Check(op *state.Op) error {
	if r.unpressed() {
		return nil
	}
	return r.check(r.spaceLevel(), op, effectOf(op))
}

// admitEffects checks and charges operations. It sets Measured on those that the
// state machine must refuse if they grow the data.
func (r *Replica) admitEffects(ops []state.Op) error {
	if r.unpressed() {
		return nil
	}
	level, effects := r.spaceLevel(), make([]Effect, len(ops))
	for i := range ops {
		effects[i] = effectOf(&ops[i])
		if err := r.check(level, &ops[i], effects[i]); err != nil {
			return err
		}
	}
	if r.shard == shardmap.SystemShard {
		return r.chargeSystem(level, ops)
	}
	if level == diskspace.OK {
		return nil
	}
	withinRate := level < diskspace.Critical || r.node.deletes.AllowN(r.node.opts.Now(), costInReserve(ops))
	if !withinRate {
		return r.errNoSpace()
	}
	for i, effect := range effects {
		if effect == Moves && !ops[i].Prepaid {
			ops[i].Measured = true
		}
		if level == diskspace.Critical && ops[i].Prepaid {
			r.node.chargeSave(&ops[i])
		}
		if effect >= Copies {
			r.node.chargeCopy(state.OpSize(&ops[i]))
		}
	}
	return nil
}

// Urgent reports whether operations finish work, or free space that the shard lacks. They then do not
// wait for flow control (FC2).
func (r *Replica) Urgent(ops []state.Op) bool {
	most := Finishes
	if r.ShortOfSpace() {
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
func (r *Replica) unpressed() bool {
	return r.node.opts.Disk.Level() == diskspace.OK && r.Quorum() == 0 && !r.node.NearStall() && !r.node.logsFull.Load()
}

func (r *Replica) check(level diskspace.Level, op *state.Op, effect Effect) error {
	if err := r.checkSpace(level, op, effect); err != nil {
		return err
	}
	return r.checkStall(effect)
}

func (r *Replica) refusal(kind kverr.Kind, retryAfter time.Duration, message string) error {
	return &kverr.Error{Kind: kind, Shard: uint64(r.shard), Node: string(r.node.opts.Node), RetryAfter: retryAfter, Message: message}
}

// maxPacedWait is the longest expected wait with which a write is still queued. It is below the
// 1.5 s that a forwarded write has, or writes with more time would keep those out of the queue.
const maxPacedWait = time.Second

// checkPace rejects a write that would wait too long for the pacer, or take the last quarter of the
// queue, which is kept for urgent ones.
func (r *Replica) checkPace(leader *flow.Leader, deadline time.Time) error {
	limit, limited := leader.Limit()
	if !limited {
		return nil
	}
	o := &r.node.opts
	ops, bytes := r.Writes.Size()
	wait := leader.Delay(o.Mono(), bytes)
	inTime := wait <= min(maxPacedWait, deadline.Sub(o.Now()))
	leavesReserve := ops <= o.Writes.ShardOps/4*3 && bytes <= o.Writes.ShardBytes/4*3
	if wait == 0 || inTime && leavesReserve {
		return nil
	}
	leader.NoteDelay()
	return r.ErrPaced(limit.Node)
}

// ErrPaced is the refusal of a write that the budget of a node holds up.
func (r *Replica) ErrPaced(by shardmap.NodeID) error {
	return r.refusal(kverr.Overloaded, StallRetry,
		fmt.Sprintf("the shard's writes are limited to what the storage of node %s can absorb; try again shortly", by.Short()))
}
