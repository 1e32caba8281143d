package command

import (
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// This file makes sure that watches see the writes of every step on a shared view (GC5).

// maxRewrittenBytes bounds the values that steps give to keys which earlier steps have written. Short
// commands such as APPEND could otherwise fill a transaction with copies of one large value.
const maxRewrittenBytes = 2 << 20

// errNotShared only makes Try fail. No client gets it.
var errNotShared = protocol.Errorf("ERR the command cannot share a commit")

// journal holds the commands on collections in order, and if it is enabled, the writes of each step.
type journal struct {
	enabled   bool
	leaves    []*kvv1.Leaf
	rewritten int  // bytes
	changed   bool // the view has something to commit
	cost      collection.Cost
	slotCosts map[shardmap.Slot]collection.Cost // Try does not restore these, which can only cause a conflict
}

// flush adds the last write of a key, unless the journal has it.
func (j *journal) flush(e *entry) {
	if e.dirty {
		j.leaves, e.dirty = e.appendWrites(j.leaves), false
	}
}

func (j *journal) finish() []*kvv1.Leaf {
	for _, l := range j.leaves {
		l.NewVersion = l.NewVersion && j.enabled
	}
	return j.leaves
}

// SeparateSteps gives the writes of each step their own version. Otherwise a step aborts the view if it writes
// a string that an earlier one has written.
func (v *View) SeparateSteps() { v.journal.enabled = true }

// endStep checks and records what a plan has written to its keys. Its leaves begin at first.
func (v *View) endStep(keys []savedEntry, first int) {
	j := &v.journal
	for _, saved := range keys {
		e := saved.at
		if !e.pending {
			continue
		}
		e.pending = false
		if e.isString() && len(e.value) > v.env.MaxValueBytes() { // the shard would refuse all other steps too
			v.Abort(v.env.errTooLong())
		}
		if saved.was.written {
			if j.rewritten += len(e.value); !j.enabled || j.rewritten > maxRewrittenBytes {
				v.Abort(errNotShared)
			}
		}
		if j.enabled {
			j.flush(e)
		}
	}
	if 0 < first && first < len(j.leaves) {
		j.leaves[first].NewVersion = true
	}
}
