package txn

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
)

// RangeCheck evaluates the range comparisons of an attempt that has all its locks. It returns one that
// is false, counted from 1, or 0. It may wait for other transactions for as long as lockWait.
type RangeCheck func(ctx context.Context, attempt state.AttemptID, lockWait time.Duration) (failed int, err error)

// minLockWait lets another transaction abort even if this one's locks took hardly any time.
const minLockWait = 5 * time.Millisecond

// checkRanges adds the result of the range comparisons to the plan, unless the keys have decided.
func (a *attempt) checkRanges(ctx context.Context, began time.Time) (err error) {
	if a.check == nil || a.plan.failed > 0 || a.plan.read > state.MaxTxnRead {
		return nil
	}
	lockWait := max(2*time.Since(began), minLockWait)
	// A backup between the check and the commit could have a later put without this transaction.
	a.entered = a.commits.enter(ctx, a.deadline)
	if !a.entered {
		return aborted(errPaused)
	}
	ctx, cancel := a.whileLocking(ctx)
	defer cancel()
	a.plan.failed, err = a.check(ctx, a.id, lockWait)
	switch kverr.KindOf(err) {
	case kverr.None, kverr.Compacted, kverr.Invalid: // a retry would not help
		return err
	}
	return aborted(err)
}
