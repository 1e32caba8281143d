package command

import (
	"cmp"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/shardmap"
)

// This file builds transactions of the data API and takes their answers apart.

// transaction returns the operation for a transaction that has at least one key, on keys and ranges of any slots.
func transaction(txn *kvv1.Txn) *kvv1.Operation {
	op, lowest := &kvv1.Operation{Kind: kindTxn, Txn: txn}, shardmap.SlotEnd
	note := func(key []byte) {
		slot := shardmap.SlotOf(key)
		txn.CrossSlot = txn.CrossSlot || op.Key != nil && slot != lowest
		if slot < lowest {
			op.Key, lowest = key, slot
		}
	}
	for _, c := range txn.Compares {
		if kvop.IsRange(c) {
			txn.CrossSlot = true
		} else {
			note(c.Key)
		}
	}
	for _, leaves := range [][]*kvv1.Leaf{txn.Then, txn.Otherwise} {
		for _, l := range leaves {
			note(l.Key)
		}
	}
	if txn.CrossSlot { // in this order, the coordinator can stop at the first comparison that fails
		txn.Compares = slices.SortedFunc(slices.Values(txn.Compares), func(a, b *kvv1.Compare) int {
			return cmp.Compare(shardmap.SlotOf(a.Key), shardmap.SlotOf(b.Key))
		})
	}
	return op
}

// requireUnchanged adds comparisons of ranges. They are false if the change history cannot tell.
func requireUnchanged(txn *kvv1.Txn, ranges []*kvv1.KeyRange) {
	for _, r := range ranges {
		txn.Compares = append(txn.Compares, &kvv1.Compare{Kind: kvv1.CompareKind_COMPARE_KIND_RANGE_UNCHANGED, Range: r})
		txn.Optimistic = true
	}
}

// LockingRead returns a transaction that runs reads at one moment.
func LockingRead(reads []*kvv1.Operation) *kvv1.Operation {
	txn := &kvv1.Txn{}
	for _, op := range reads {
		txn.Then = append(txn.Then, leafOf(op))
	}
	return transaction(txn)
}

// WithoutOtherwise returns a transaction that is like txn, but does nothing if a comparison fails.
func WithoutOtherwise(txn *kvv1.Txn) *kvv1.Operation {
	return transaction(&kvv1.Txn{Compares: txn.Compares, Then: txn.Then})
}

func parts(txn *kvv1.Txn) int {
	return len(txn.GetCompares()) + len(txn.GetThen()) + len(txn.GetOtherwise())
}

// CheckSize returns an error reply for a write with too many keys, and null otherwise. Such a write is
// not divided, because its client would take it for atomic.
func CheckSize(op *kvv1.Operation) protocol.Value {
	if err := kvop.CheckTxnSize(op.Txn); err != nil {
		return TooLarge("too many keys or elements to change atomically; nothing was written: %v", err)
	}
	return protocol.Null
}

// leafOf returns an operation without a condition as part of a transaction.
func leafOf(op *kvv1.Operation) *kvv1.Leaf {
	if kvop.IsCommand(op) {
		return &kvv1.Leaf{Kind: kindCollection, Key: op.Key, Value: op.Value}
	}
	return &kvv1.Leaf{
		Kind: op.Kind, Key: op.Key, Value: op.Value, Expiry: op.Expiry, TtlUs: op.TtlUs, Delta: op.Delta, WantPrevious: op.WantPrevious,
		AnyType: op.AnyType || op.KeysOnly,
	}
}

// LeafAnswers returns the results of a transaction as if its operations had been sent alone.
func LeafAnswers(txn *kvv1.Txn, a *kvv1.Answer) (answers []*kvv1.Answer) {
	branch := txn.Then
	if a.Otherwise {
		branch = txn.Otherwise
	}
	for i, l := range a.Leaves {
		version := shardVersion(a, branch[i].Key) // a transaction takes its version from shard time
		answers = append(answers, &kvv1.Answer{
			Found: l.Found, Value: l.Value, Version: l.Version, ExpiresUs: l.ExpiresUs, Counter: l.Counter, Previous: l.Previous,
			Ephemeral: l.Ephemeral, Collection: l.Collection, ShardVersion: version, ShardTimeUs: version,
		})
	}
	return answers
}

// shardVersion returns the version that the answer to a transaction gives for the shard of a key. The
// arcs overlap if a shard has split meanwhile.
func shardVersion(a *kvv1.Answer, key []byte) uint64 {
	version, slot := a.Version, uint32(shardmap.SlotOf(key))
	for _, v := range a.Versions {
		if v.Arc.GetFrom() <= slot && slot < v.Arc.GetTo() {
			version = max(version, v.Version)
		}
	}
	return version
}

// Outdated reports whether a transaction was refused because one of its comparisons was already false.
func Outdated(a *kvv1.Answer) bool { return a.Error.GetOutdatedCompare() != 0 }

// ChangedKey returns the key of a comparison that has failed, or nil.
func ChangedKey(txn *kvv1.Txn, a *kvv1.Answer) []byte { return failedCompare(txn, a).GetKey() }

// failedCompare returns a comparison that has failed, or nil.
func failedCompare(txn *kvv1.Txn, a *kvv1.Answer) *kvv1.Compare {
	n := a.Error.GetOutdatedCompare()
	if a.Error == nil && a.Otherwise {
		n = a.Part
	}
	if n == 0 || int(n) > len(txn.Compares) {
		return nil
	}
	return txn.Compares[n-1]
}
