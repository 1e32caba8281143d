package state

import (
	"fmt"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
)

// Verdict is what apply decided about one operation.
type Verdict uint8

// The verdicts. Numbers are on disk (request table): append only.
const (
	Applied        Verdict = 1  // took effect now
	WrongShard     Verdict = 2  // not applied: the slot is outside the arc
	Expired        Verdict = 3  // not applied now: shard time is past NotAfter
	TooFar         Verdict = 4  // not applied: NotAfter is more than MaxRequestAhead away
	StaleDuplicate Verdict = 5  // not applied now: the number was closed before
	TableFull      Verdict = 6  // not applied: the request table is at its bound
	Superseded     Verdict = 7  // not applied: the entry landed in a later term
	CondFailed     Verdict = 8  // not applied: the condition did not hold
	NotANumber     Verdict = 9  // not applied: an add met a value that is no number
	Overflow       Verdict = 10 // not applied: an add would leave the range
	TxnTooLarge    Verdict = 11 // not applied: the values a transaction meets exceed MaxTxnRead
	Locked         Verdict = 12 // not applied now: a transaction has locked one of the keys
	LocksFull      Verdict = 13 // not applied: the shard's intents or transaction records are at a bound
	Aborted        Verdict = 14 // a commit was not applied, and its attempt never will be
	Committed      Verdict = 15 // a step was not applied: the transaction has committed and is being resolved
	EphemeralFull  Verdict = 16 // not applied: the shard's ephemeral keys are at a bound
	WrongType      Verdict = 17 // not applied: the key holds another type of value
	OverBudget     Verdict = 18 // not applied: the commands on collections exceed their budget
	Busy           Verdict = 19 // not applied now: earlier commands have used the budget of the entry
	NoSpace        Verdict = 20 // not applied now: it is Measured, and would grow the data
	Faulted        Verdict = 21 // not applied here: a command has met a bug or an inconsistent collection
	Reused         Verdict = 22 // not applied: another write has used its ID; see Fingerprint
	Unindexed      Verdict = 23 // not applied now: a command needs a rank index that is not built yet
	NotPrimary     Verdict = 24 // not applied now: the shard is sealed or a standby
	Restoring      Verdict = 25 // not applied now: the slot is closed for a restore
	Fenced         Verdict = 26 // not applied now: the slot does not have the write's RestoreFence
)

func (v Verdict) String() string {
	switch v {
	case Applied:
		return "applied"
	case WrongShard:
		return "wrong shard"
	case Expired:
		return "expired"
	case TooFar:
		return "not-after too far ahead"
	case StaleDuplicate:
		return "stale duplicate"
	case Reused:
		return "the request ID or idempotency key was already used for a different write, which may have been applied; " +
			"to retry that write, repeat it unchanged, and take a new identifier only for an additional write"
	case TableFull:
		return "request table full"
	case Superseded:
		return "superseded"
	case CondFailed:
		return "condition does not hold"
	case NotANumber:
		return "the value is not a 64-bit decimal integer"
	case TxnTooLarge:
		return "the values that the transaction reads or returns exceed 8 MiB"
	case Overflow:
		return "the result would overflow a 64-bit integer"
	case Locked:
		return "a key is locked by a transaction"
	case LocksFull:
		return "the shard has too many open transactions"
	case Aborted:
		return "the transaction was aborted"
	case Committed:
		return "the transaction has committed and is still being applied"
	case WrongType:
		return collection.ErrWrongType.Error()
	case OverBudget:
		return collection.ErrOverBudget.Error()
	case Unindexed:
		return collection.ErrUnindexed.Error()
	case NotPrimary:
		return "this cluster is demoted or a standby, and takes no writes"
	case Restoring:
		return "the shard serves no clients until its restore is complete or abandoned; see kvctl cluster status"
	case Fenced:
		return "the shard no longer takes the writes of this restore, because it has ended, or was taken over or repaired"
	case Busy:
		return "the shard is busy with large commands on collections"
	case NoSpace:
		return "no space left: the write would add more data than it removes; kvctl cluster nodes shows the disks that need space"
	case Faulted:
		return "the command failed because of a bug or an inconsistent collection; see the node's log and docs/redis/compatibility.md"
	case EphemeralFull:
		return fmt.Sprintf("the shard has reached its limit of ephemeral keys, which is %d keys or %d MiB of names, "+
			"or more for a shard with over a sixth of the slots", MaxEphemeralKeys, MaxEphemeralKeyBytes>>20)
	}
	return fmt.Sprintf("verdict %d", uint8(v))
}

// Decided reports whether the verdict is a decision about the operation itself,
// which every attempt is to be answered with.
func (v Verdict) Decided() bool { return v.Kind().Decided() }

// Kind returns the kind of error with which a client is told the verdict.
func (v Verdict) Kind() kverr.Kind {
	switch v {
	case Applied:
		return kverr.None
	case WrongShard:
		return kverr.WrongShard
	case Expired, TooFar:
		return kverr.Expired
	case WrongType:
		return kverr.WrongType
	case TxnTooLarge, OverBudget:
		return kverr.TxnTooLarge
	case StaleDuplicate:
		return kverr.StaleDuplicate
	case TableFull, EphemeralFull, Locked, LocksFull, Busy, Unindexed:
		return kverr.Overloaded
	case Reused:
		return kverr.Invalid
	case NotPrimary:
		return kverr.WrongCluster
	case Restoring:
		return kverr.Unavailable
	case Fenced:
		return kverr.Conflict
	case Superseded:
		return kverr.NotLeader
	case NoSpace:
		return kverr.NoSpace
	case Faulted:
		return kverr.Internal
	case CondFailed:
		return kverr.CondFailed
	case NotANumber:
		return kverr.NotANumber
	case Overflow:
		return kverr.Overflow
	}
	return kverr.OutcomeUnknown
}

// Result is the answer to one operation. The same operation has the same result
// on every replica.
type Result struct {
	Verdict Verdict
	// Repeated: an earlier attempt was decided; this is its answer.
	Repeated bool
	// Version is the write's, when Verdict is Applied; with Expired and TooFar it is
	// shard time; otherwise, if the operation was decided, its place among the shard's
	// writes.
	Version uint64
	Detail  *Detail // nil when there is nothing to add
	// Rewritten is how many bytes were written beyond those of the operation. It is neither kept nor encoded.
	Rewritten int
}

// Detail is what some operations are answered beyond verdict and version.
type Detail struct {
	// Found and KeyVersion: the key as the operation met it. Of conditions that do
	// not hold, of adds and expires.
	Found      bool
	KeyVersion uint64
	Number     int64  // of an add: the new number
	Previous   *Value // what was replaced, if it was asked for and there was any
	Reply      []byte // of a command on a collection; see Leaf
	Else       bool   // of a transaction: a compare did not hold
	// Part, of a transaction, counts from 1. If it was applied, the first compare that
	// did not hold; if it was refused, the leaf, of Else or Then, that it was refused
	// for, and Found and KeyVersion are of the leaf's key.
	Part   int
	Leaves []Leaf // of a transaction
	// Dropped: Previous, Reply or Leaves of a repeated answer were too large to be kept.
	Dropped bool
	Step    *StepResult // never kept
	// Incomplete explains a WrongType: the command met an incomplete collection. It is never kept.
	Incomplete bool
}

// Step returns the part of the result that only steps have, or nil.
func (r *Result) Step() *StepResult {
	if r.Detail == nil {
		return nil
	}
	return r.Detail.Step
}

// Leaf is the answer to one leaf of a transaction.
type Leaf struct {
	Found    bool  // a get or expire found the key, or a command has changed its collection
	Number   int64 // of an add
	Value    Value // of a get
	Previous *Value
	Reply    []byte // of a command: an encoded collection.Reply
}
