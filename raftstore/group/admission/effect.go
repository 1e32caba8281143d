package admission

import (
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/raftstore/state"
)

// Effect is what an operation can do to disk space.
type Effect uint8

// The effects, from the most harmless.
const (
	// Controls is for verifications and lease prefixes, which change no data.
	Controls Effect = iota
	// Finishes is for the steps that end a transaction, and for expirations. Requests may wait for them.
	Finishes
	// Removes needs space only for a small entry and its tombstones.
	Removes
	// Copies does not grow the data, but writes some of it again: a stored reply, the element that a
	// removal names, or a value with a new TTL. Compactions return that space.
	Copies
	// Moves adds data and may remove as much. Only the state machine can tell (state.Op.Measured).
	Moves
	// Adds is everything else.
	Adds
)

// effectOf returns the greatest effect that an operation can have. A move counts as an addition where it
// cannot be measured. A step sees only a part of its transaction, so its coordinator has to ask for that.
func effectOf(op *state.Op) Effect {
	effect := effectOfForm(op)
	if effect == Adds && op.Step == nil && op.MayFit() {
		return Moves
	}
	return effect
}

// effectOfForm is the part of effectOf that is cheap enough for every write.
func effectOfForm(op *state.Op) Effect {
	switch {
	case op.Releases():
		return Finishes
	case op.Measured, op.Prepaid:
		return Moves
	}
	effect := Controls
	if op.Txn != nil {
		effect = effectOfCompares(op.Txn.Compares)
	}
	for leaf := range op.Leaves() {
		effect = max(effect, effectOfLeaf(leaf))
	}
	return effect
}

func effectOfCompares(compares []state.Compare) Effect {
	for i := range compares {
		if len(compares[i].Value) > deleteCost {
			return Copies
		}
	}
	return Removes
}

func effectOfLeaf(op *state.Op) Effect {
	switch op.Kind {
	case state.OpVerify, state.OpLeasePrefixes:
		return Controls
	case state.OpSweep, state.OpEvict:
		return Finishes
	case state.OpGet, state.OpDelete, state.OpReclaim, state.OpUnindex, state.OpBuildRanks: // a trim may wait for its index
		return Removes
	case state.OpExpire:
		return Copies
	case state.OpCollection:
		return effectOfCommand(op.Value)
	}
	return Adds
}

func effectOfCommand(command []byte) Effect {
	switch {
	case collection.FlagsOf(command)&collection.Adds != 0:
		return Adds
	case len(command) > deleteCost, collection.MaxReturned(command, 1) > 0:
		return Copies
	}
	return Removes
}
