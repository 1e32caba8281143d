package client

import (
	"context"
	"errors"
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
)

// WithGuard makes [Client.Update] commit only if the comparisons hold at the moment of the commit.
// Pass the Guard of a lock's lease to reject the writes of a former holder.
//
// A guard that does not hold is not a conflict. Update writes nothing, does not run the function
// again, and returns [ErrConditionFailed] with the guard's key, but without Exists and Version. If the
// function succeeds without writing, the guard is checked after its reads. Other calls reject this option.
func WithGuard(guards ...Compare) WriteOption { return guardOption(slices.Clone(guards)) }

type guardOption []Compare

func (guardOption) write(p *params) {
	p.reject("WithGuard applies only to Update; in a transaction, use Txn.If")
}

var errGuardFailed = errors.New("the guard does not hold, so nothing was written; if the key is a lock, it has been lost or released")

// checkGuards is for a run that has nothing to commit.
func (u *update) checkGuards(ctx context.Context) error {
	if len(u.guards) == 0 {
		return nil
	}
	_, err := u.commitGuarded(ctx, u.client.Txn(), u.guards)
	return err
}

// commitGuarded commits t with guards, and returns the key of any other comparison that has failed.
// The guards come first, so that a conflict cannot hide their failure.
func (u *update) commitGuarded(ctx context.Context, t *Txn, guards []Compare) (changed string, err error) {
	t.compares = slices.Insert(t.compares, 0, guards...)
	t.refuseOutdated = len(guards) == 0 // a refusal need not name the first false comparison
	one, err := u.commit(ctx, t, u.identity)
	failed := int(one.answer.GetPart())
	if outdated, ok := errors.AsType[*kverr.Outdated](err); ok && !one.inDoubt {
		failed = outdated.Compare
	} else if err != nil || !one.answer.GetOtherwise() {
		return "", err
	}
	switch {
	case failed < 1 || failed > len(t.compares):
		return "", &Error{Op: u.verb.String(), Kind: ErrInternal, Err: errors.New("the response does not name the comparison that failed")}
	case failed <= len(guards):
		return "", &Error{Op: u.verb.String(), Key: guards[failed-1].key, Kind: ErrConditionFailed, Err: errGuardFailed}
	default:
		return t.compares[failed-1].key, nil
	}
}
