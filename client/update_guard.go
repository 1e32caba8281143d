package client

import (
	"bytes"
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
// function succeeds without writing, the guard is checked after its reads. [Client.Begin] accepts this
// option too, and other calls reject it.
//
// The renewals of a lock that guards the transaction are no conflict, even if it reads the lock's key.
func WithGuard(guards ...Compare) WriteOption { return guardOption(slices.Clone(guards)) }

type guardOption []Compare

func (guardOption) write(p *params) {
	p.reject("WithGuard applies only to Update and Begin; in a Txn, use Txn.If")
}

var errGuardFailed = errors.New("the guard does not hold, so nothing was written; if the key is a lock, it has been lost or released")

// checkGuards is for a run that has nothing to commit.
func (tx *Tx) checkGuards(ctx context.Context) error {
	if len(tx.terms.guards) == 0 {
		tx.terms.setResult(TxnResult{Succeeded: true})
		return nil
	}
	_, err := tx.commitGuarded(ctx, tx.rounds.client.Txn(), tx.terms.guards)
	return err
}

// commitGuarded commits t with guards, and returns any other comparison that has failed.
// The guards come first, so that a conflict cannot hide their failure.
func (tx *Tx) commitGuarded(ctx context.Context, t *Txn, guards []Compare) (*Compare, error) {
	t.compares = slices.Insert(t.compares, 0, guards...)
	t.refuseOutdated = len(guards) == 0 // a refusal need not name the first false comparison
	one, err := tx.rounds.commit(ctx, t, tx.terms.identity)
	failed := int(one.answer.GetPart())
	if outdated, ok := errors.AsType[*kverr.Outdated](err); ok && !one.inDoubt {
		failed = outdated.Compare
	} else if err != nil {
		return nil, err
	} else if !one.answer.GetOtherwise() {
		tx.reportCommit(t, one)
		return nil, nil
	}
	switch {
	case failed < 1 || failed > len(t.compares):
		return nil, &Error{Op: tx.rounds.verb.String(), Kind: ErrInternal, Err: errors.New("the response does not name the comparison that failed")}
	case failed <= len(guards):
		return nil, &Error{Op: tx.rounds.verb.String(), Key: guards[failed-1].key, Kind: ErrConditionFailed, Err: errGuardFailed}
	default:
		return &t.compares[failed-1], nil
	}
}

// A lock's value is unique to its holder. If the key has that value after the reads, it has had it during all
// of them, so the key needs no other check, which each renewal would fail (TX15).

// isLockKey reports whether a key is that of a lock which guards the transaction.
func (t *txTerms) isLockKey(key string) bool {
	return slices.ContainsFunc(t.locks, func(lock Compare) bool { return lock.key == key })
}

// withoutLockKeys returns the parts of a range around the keys of the locks.
func (t *txTerms) withoutLockKeys(keys Keys) []Keys {
	var parts []Keys
	for _, lock := range t.locks { // they are sorted
		if !keys.contains(lock.key) {
			continue
		}
		if before := keys.before(lock.key); !before.nothing {
			parts = append(parts, before)
		}
		keys = keys.After(lock.key)
	}
	if !keys.nothing {
		parts = append(parts, keys)
	}
	return parts
}

// findLostLock follows a check that has left out the keys of the locks. It returns such a key if it has been
// read and no longer has the holder's value. Later runs treat the key like any other.
func (tx *Tx) findLostLock(ctx context.Context) (changed string, err error) {
	for _, lock := range tx.terms.locks {
		_, read := tx.reads[lock.key]
		if !read && !slices.ContainsFunc(tx.scans, func(s *txScan) bool { return s.selected.contains(lock.key) }) {
			continue
		}
		now, err := tx.rounds.read(ctx, unread([]string{lock.key}))
		if err != nil {
			return "", err
		}
		if now[0].Version == 0 || !bytes.Equal(now[0].Value, lock.value) {
			tx.terms.locks = nil
			return lock.key, nil
		}
	}
	return "", nil
}
