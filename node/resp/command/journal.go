package command

import (
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/resp/protocol"
)

// This file makes sure that watches see the writes of every step on a shared view (GC5).

// maxRewrittenBytes bounds the values that steps give to keys which earlier steps have written. Short
// commands such as APPEND could otherwise fill a transaction with copies of one large value.
const maxRewrittenBytes = 2 << 20

// errRewrite only makes Try fail. No client gets it.
var errRewrite = protocol.Errorf("ERR the key cannot be written again in the same commit")

// journal holds the writes of each step in order.
type journal struct {
	enabled   bool
	leaves    []*kvv1.Leaf
	rewritten int // bytes
}

// SeparateSteps gives the writes of each step their own version, which requires keys in one slot and
// cluster version 4. Without it, a step aborts the view if it writes a key that an earlier one has written.
func (v *View) SeparateSteps() { v.journal.enabled = true }

// endStep checks and records what a plan has written to its keys.
func (v *View) endStep(p *Plan, keys []savedEntry) {
	j, first := &v.journal, len(v.journal.leaves)
	for _, saved := range keys {
		e := saved.at
		if !e.pending {
			continue
		}
		e.pending, e.onlyTTL = false, slices.ContainsFunc(p.Ops, changesTTL)
		if len(e.value) > v.env.MaxValueBytes() { // the shard would refuse all other steps too
			v.Abort(v.env.errTooLong())
		}
		if saved.was.written {
			if j.rewritten += len(e.value); !j.enabled || j.rewritten > maxRewrittenBytes {
				v.Abort(errRewrite)
			}
		}
		if j.enabled {
			j.leaves = e.appendWrites(j.leaves)
		}
	}
	if 0 < first && first < len(j.leaves) {
		j.leaves[first].NewVersion = true
	}
}

// changesTTL reports whether an operation is that of a command such as EXPIRE or GETEX, which keeps the value.
func changesTTL(op *kvv1.Operation) bool {
	return op.Kind == kindExpire || slices.ContainsFunc(op.Txn.GetThen(), func(l *kvv1.Leaf) bool { return l.Kind == kindExpire })
}
