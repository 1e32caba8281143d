package admission

import (
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/tokenbucket"
	"github.com/ringfort/ringfort/raftstore/state"
)

// This file admits the save of a popped job on a critical disk, where a refusal would lose the job (AD8). Its pop
// may have freed no space yet, so saves have a budget. Pops stop before saves do, both by that budget and by the
// free space, which leaves room for the jobs that workers have already taken.

const (
	// saveRate lets a follower whose disk is critical keep up with the saves of two leaders.
	saveRate = reserveRate / 2
	// popCredit is the half of the budget that must be left for another pop.
	popCredit = reserveBurst / 2 / saveRate * time.Second
	// maxStepDebt lets a transaction continue although its own first step has used up the budget.
	maxStepDebt = 2 * time.Minute
)

// checkSave is checkSpace for a prepaid write on a critical disk.
func (r *Replica) checkSave(op *state.Op) error {
	c := r.node
	if !c.opts.Disk.TakesFlush() || !c.hasRoomForDeletes() {
		return r.errNoSpace()
	}
	if debt := c.saves.Debt(c.opts.Mono()); debt > maxStepDebt || debt > 0 && !op.Continues() {
		return r.refusal(kverr.Overloaded, copyRetry, "disk space is critically low, so saving popped jobs is slowed; try again shortly")
	}
	return nil
}

func (c *Controller) chargeSave(op *state.Op) {
	c.saves.Take(float64(state.OpSize(op)+entryCost), c.opts.Mono(), tokenbucket.AnyDebt)
}

// hasRoomForSaves reports whether the job of another pop could be saved.
func (c *Controller) hasRoomForSaves() bool { return c.saves.Debt(c.opts.Mono()) <= -popCredit }
