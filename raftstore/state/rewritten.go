package state

import "github.com/ringfort/ringfort/internal/collection"

// This file measures the stored data that an operation writes again, so that its user can be charged (UL7).

// minRewritten is the size below which that is part of the ordinary cost of a request.
const minRewritten = 1 << 10

// rewritten returns how many bytes of values the decision writes beyond those in its operation. A new TTL
// and a rename copy a string, and an insertion into a list moves elements.
func (d *decision) rewritten(op *Op) int {
	bytes := d.cost.Changed
	for i := range d.keys {
		if t := &d.keys[i]; t.isString() && (t.changed != 0 || t.dirty) {
			bytes += len(t.value.Data)
		}
	}
	if bytes < minRewritten {
		return 0
	}
	for leaf := range op.Leaves() {
		bytes -= len(leaf.Value)
	}
	if bytes < minRewritten {
		return 0
	}
	return bytes
}

// EstimateRewritten returns Result.Rewritten for a branch that several shards have applied. Their votes only
// tell how many bytes of stored values they have read, and how many of those the branch returns.
func EstimateRewritten(branch []Op, read, returned int) int {
	if read-returned < minRewritten {
		return 0
	}
	for i := range branch {
		if branch[i].Kind == OpExpire || branch[i].spec() == collection.RenameFrom {
			return read - returned
		}
	}
	return 0
}
