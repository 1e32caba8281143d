package command

import (
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/resp/protocol"
)

// Combine returns the body of a MULTI as one transaction that needs no view, and so cannot lose a race
// for a busy key. Its reply is that of EXEC. It returns false unless the plans write, and consist of
// operations without conditions. Only a view can hide a key from later commands if an absolute expiration
// time is already past.
func Combine(plans []Plan, watched []*kvv1.Compare) (Plan, bool) {
	txn := &kvv1.Txn{Compares: watched}
	mayBeGone := make(map[string]bool)
	for _, p := range plans {
		for _, op := range p.Ops {
			if op.Kind == kindTxn || op.Condition != kvv1.Condition_CONDITION_NONE || mayBeGone[string(op.Key)] {
				return Plan{}, false
			}
			if op.Expiry == kvv1.Expiry_EXPIRY_AT {
				mayBeGone[string(op.Key)] = true
			}
			txn.Then = append(txn.Then, leafOf(op))
		}
		if p.Apply != nil {
			return Plan{}, false
		}
	}
	if !slices.ContainsFunc(plans, func(p Plan) bool { return p.Writes() }) || len(watched)+len(txn.Then) > txnsize.SmallParts {
		return Plan{}, false
	}
	return single(transaction(txn), func(a *kvv1.Answer) protocol.Value {
		switch {
		case a.Otherwise:
			return protocol.NullArray
		case a.DetailDropped:
			return errResultLost
		}
		answers, replies := LeafAnswers(txn, a), make([]protocol.Value, len(plans))
		for i, p := range plans {
			if replies[i] = p.Result; p.Ops != nil {
				replies[i], answers = p.Finish(answers[:len(p.Ops)]), answers[len(p.Ops):]
			}
		}
		return protocol.Array(replies...)
	}), true
}
