package txn

import (
	"errors"
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file ends a transaction that a leader has found outdated, without locking the changed key (TX13).

// mayEndEarly reports whether leaders should look for outdated comparisons. An else branch needs its
// locks, and a reservation must reach all its shards.
func mayEndEarly(t *state.Txn) bool {
	return len(t.Else) == 0 && t.Locking.Reservation == 0 && (t.RefuseOutdated || slices.ContainsFunc(t.Compares, staysFalse))
}

// staysFalse reports whether a comparison can never hold once it is outdated. A version does not return,
// but a key can be absent again.
func staysFalse(c state.Compare) bool { return c.Kind == state.CompareVersionEqual && c.Version != 0 }

// renumber makes a refusal of the fragment name the comparison of the whole transaction.
func (f *fragment) renumber(err error) error {
	o, ok := errors.AsType[*kverr.Outdated](err)
	if !ok {
		return err
	}
	if o.Compare < 1 || o.Compare > len(f.compares) {
		return kverr.New(kverr.Internal, "a shard has refused comparison %d of %d", o.Compare, len(f.compares))
	}
	return (&kverr.Outdated{Compare: f.compares[o.Compare-1] + 1, Version: o.Version}).Refusal()
}

// planFailure is for a client that needs the ordinary answer to an outdated transaction. The attempt
// keeps only the earlier comparisons, which may fail first. In place of the outdated one, it has one in
// the home slot that cannot hold, so the usual request table records the answer or knows an earlier one.
func (a *attempt) planFailure(o *kverr.Outdated) {
	t := a.plan.txn
	changed := t.Compares[o.Compare-1]
	if !staysFalse(changed) {
		return
	}
	never := state.Compare{Kind: state.CompareVersionGreater, Version: state.MaxVersion}
	for key := range t.Keys() {
		if shardmap.SlotOf(key) == a.home() {
			never.Key = key
			break
		}
	}
	a.check = nil
	a.requested = a.plan
	a.plan = newPlan(&state.Txn{Compares: append(slices.Clone(t.Compares[:o.Compare-1]), never), Locking: t.Locking})
	slot := shardmap.SlotOf(changed.Key)
	a.versions.note(shardmap.Arc{From: slot, To: slot + 1}, o.Version) // the session has seen the change
}
