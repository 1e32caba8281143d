package command

import (
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// Combine returns the body of a MULTI as one transaction that needs no view. It therefore cannot lose a race
// for a busy key, and does not read the values that it replaces or deletes. Its reply is that of EXEC.
//
// It returns false unless the plans write, and all their operations can be leaves. Only a view can hide a key
// from later commands if an absolute expiration time is already past. A leader change can lose the values that
// leaves return, so a transaction such as GET and DEL, whose values cannot be read again, takes a view too.
// So does one that returns elements and writes in several slots.
func Combine(plans []Plan, watched []*kvv1.Compare, absent []*kvv1.KeyRange) (Plan, bool) {
	txn := &kvv1.Txn{Compares: slices.Clip(watched), RefuseOutdated: len(watched) > 0}
	requireUnchanged(txn, absent)
	compound := false // it has a command such as DEL or MSET
	for _, p := range plans {
		for _, op := range p.Ops {
			leaves := leavesOf(op)
			if leaves == nil {
				return Plan{}, false
			}
			txn.Then = append(txn.Then, leaves...)
			compound = compound || op.Txn != nil || op.Condition == ifPresent
		}
		if p.Apply != nil {
			return Plan{}, false
		}
	}
	writes := slices.ContainsFunc(plans, func(p Plan) bool { return p.Writes() })
	if !writes || usesExpiringKey(txn.Then) {
		return Plan{}, false
	}
	if compound && slices.ContainsFunc(txn.Then, func(l *kvv1.Leaf) bool { return l.Kind == kindGet || l.WantPrevious }) {
		return Plan{}, false
	}
	op := transaction(txn)
	if txn.CrossSlot && slices.ContainsFunc(txn.Then, returnsElements) {
		return Plan{}, false
	}
	return single(op, func(a *kvv1.Answer) protocol.Value { return combinedReply(plans, txn, a) }), !CheckSize(op).IsError()
}

// CombineReads returns the body of a MULTI that only reads as one plan, whose answers must be from one moment.
// Its reply is that of EXEC. It returns false unless there are reads of collections, which a view would have to
// fetch page by page.
func CombineReads(plans []Plan, watched []*kvv1.Compare) (all Plan, combined bool) {
	for _, w := range watched {
		all.Ops = append(all.Ops, Probe(w.Key))
	}
	for _, p := range plans {
		if p.Apply != nil || p.Writes() {
			return Plan{}, false
		}
		all.Ops = append(all.Ops, p.Ops...)
		combined = combined || p.OnCollection()
	}
	all.reply = func(answers []*kvv1.Answer) protocol.Value {
		for i, w := range watched {
			if answers[i].Version != w.Version {
				return protocol.NullArray
			}
		}
		answers = answers[len(watched):]
		replies := make([]protocol.Value, len(plans))
		for i, p := range plans {
			replies[i], answers = p.Finish(answers[:len(p.Ops)]), answers[len(p.Ops):]
		}
		return protocol.Array(replies...)
	}
	return all, combined
}

func returnsElements(l *kvv1.Leaf) bool {
	if l.Kind != kindCollection || collection.MaxReturned(l.Value, 1) == 0 {
		return false
	}
	cmd, err := collection.DecodeCommand(l.Value)
	return err != nil || !cmd.Spec.Counts()
}

// leavesOf returns nil for an operation with a condition that leaves cannot express.
func leavesOf(op *kvv1.Operation) []*kvv1.Leaf {
	switch {
	case len(op.Txn.GetCompares()) > 0:
		return nil
	case op.Txn != nil:
		return op.Txn.Then
	case op.Condition == kvv1.Condition_CONDITION_NONE:
		return []*kvv1.Leaf{leafOf(op)}
	case op.Kind == kindDelete && op.Condition == ifPresent && !op.WantPrevious:
		return []*kvv1.Leaf{{Kind: kindDelete, Key: op.Key, IfPresent: true}}
	}
	return nil
}

// usesExpiringKey reports whether a key is used after it was given an absolute expiration time.
func usesExpiringKey(leaves []*kvv1.Leaf) bool {
	mayBeGone := make(map[string]bool)
	for _, l := range leaves {
		if mayBeGone[string(l.Key)] {
			return true
		}
		if l.Expiry == kvv1.Expiry_EXPIRY_AT {
			mayBeGone[string(l.Key)] = true
		}
	}
	return false
}

func combinedReply(plans []Plan, txn *kvv1.Txn, a *kvv1.Answer) protocol.Value {
	switch {
	case a.Otherwise:
		return protocol.NullArray
	case !a.DetailDropped:
	case slices.ContainsFunc(plans, func(p Plan) bool { return p.Need() != NeedsNothing }):
		return errResultLost
	default: // no reply depends on what was lost
		a = &kvv1.Answer{Leaves: slices.Repeat([]*kvv1.LeafAnswer{{}}, len(txn.Then))}
	}
	byLeaf, next := LeafAnswers(txn, a), 0
	replies := make([]protocol.Value, len(plans))
	for i, p := range plans {
		answers := make([]*kvv1.Answer, len(p.Ops))
		for j, op := range p.Ops {
			n := max(len(op.Txn.GetThen()), 1)
			switch answers[j] = byLeaf[next]; {
			case op.Txn != nil:
				answers[j].Leaves = a.Leaves[next : next+n]
			case op.Condition == ifPresent && !answers[j].Found:
				answers[j] = refusal(kvv1.ErrorKind_ERROR_KIND_CONDITION_FAILED)
			}
			next += n
		}
		replies[i] = p.Finish(answers)
	}
	return protocol.Array(replies...)
}
