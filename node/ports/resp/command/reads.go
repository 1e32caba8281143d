package command

import (
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// OneState reports whether the answers to reads certainly show one moment during the call.
func OneState(reads []*kvv1.Operation, answers []*kvv1.Answer) bool {
	if slices.ContainsFunc(answers, unconfirmed) { // LR1
		return false
	}
	if len(reads) > 1 && LockedMeanwhile(answers) {
		return false
	}
	return len(reads) < 2 || InOneSlot(reads) &&
		!slices.ContainsFunc(answers, func(a *kvv1.Answer) bool { return a.ShardVersion != answers[0].ShardVersion })
}

// LockedMeanwhile reports whether the answers may show a write without a transaction that came before it.
func LockedMeanwhile(answers []*kvv1.Answer) bool {
	return slices.ContainsFunc(answers, (*kvv1.Answer).GetLockedMeanwhile)
}

func unconfirmed(a *kvv1.Answer) bool { return a.GetServedBy() == kvv1.ServedBy_SERVED_BY_REPLICA }

// InOneSlot is OneSlot for the keys of one or more operations.
func InOneSlot(ops []*kvv1.Operation) bool {
	slot := shardmap.SlotOf(ops[0].Key)
	return !slices.ContainsFunc(ops[1:], func(op *kvv1.Operation) bool { return shardmap.SlotOf(op.Key) != slot })
}

// SameState reports whether a key was unchanged between two reads. An absent key has no version, so its
// whole shard must be unchanged.
func SameState(a, b *kvv1.Answer) bool {
	return a.Error == nil && b.Error == nil && a.Version == b.Version && (a.Found || a.ShardVersion == b.ShardVersion)
}
