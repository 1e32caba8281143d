package client

import (
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client/internal/fence"
)

// Txn builds a transaction. If all its comparisons hold, the Then operations are applied;
// otherwise the Else operations are. By default all keys must be in one slot, which you
// ensure by giving them the same hash tag, as in "{user17}/name" and "{user17}/mail". Such
// a transaction is a single atomic write. It is evaluated and applied at one point in the
// shard's history, and all its changes have the same version.
//
// With [CrossSlot], the keys may be in any slots. [Client.Update] builds such transactions
// from a function. A Txn is not safe for concurrent use.
type Txn struct {
	client          *Client
	verb            verb
	compares        []Compare
	then, otherwise []Op

	// Only Update sets these.
	reservation    uint64
	reserveFor     time.Duration
	hold           uint64
	refuseOutdated bool
	optimistic     bool
	sharedVersions []versionRange
}

// Txn returns an empty transaction. Nothing is sent until [Txn.Commit] is called.
func (c *Client) Txn() *Txn { return &Txn{client: c, verb: verbTxn} }

// If adds comparisons, all of which must hold for the Then operations to be applied. They
// are evaluated against the state before the transaction.
func (t *Txn) If(compares ...Compare) *Txn {
	t.compares = append(t.compares, compares...)
	return t
}

// Then adds operations to apply if all comparisons hold, or if there are none. Each
// operation sees the effects of the operations before it.
func (t *Txn) Then(ops ...Op) *Txn {
	t.then = append(t.then, ops...)
	return t
}

// Else adds operations to apply if any comparison fails.
func (t *Txn) Else(ops ...Op) *Txn {
	t.otherwise = append(t.otherwise, ops...)
	return t
}

// Commit sends the transaction and returns when its effects are durable on a majority of
// the shard's replicas. The client retries as needed, and the transaction is applied at
// most once. A failed comparison is not an error; check [TxnResult.Succeeded].
//
// Before it sends anything, Commit returns [ErrCrossSlot] if the keys are in different
// slots and [CrossSlot] was not given. It returns [ErrTooLarge] if the transaction does not fit
// in one frame, or if its keys and values, plus 320 bytes for each comparison and operation,
// exceed 10 MiB.
//
// The shard applies nothing if an [OpAdd] fails with [ErrNotANumber] or [ErrOverflow]. It
// also applies nothing, and returns ErrTooLarge, if the values that the transaction reads
// or the values that it returns exceed 8 MiB. Values that it only overwrites or deletes do
// not count toward this limit. The keys can be in at most 128 shards.
func (t *Txn) Commit(ctx context.Context, opts ...WriteOption) (r TxnResult, err error) {
	ctx, d := t.client.begin(ctx, t.verb, len(t.compares)+len(t.then)+len(t.otherwise))
	defer d.release(&err)
	one := &d.single[0]
	for _, opt := range opts {
		opt.write(one.params)
	}
	one.verb = t.verb
	t.fill(one)
	d.run(ctx)
	if one.err != nil {
		return TxnResult{}, one.err
	}
	return t.result(one), nil
}

// Batch atomically applies operations to keys in one slot, all with the same version. It is
// a transaction without comparisons. Use [Client.Txn] if you need write options, and
// [Client.PutMany] if the keys do not have to change atomically.
func (c *Client) Batch(ctx context.Context, ops ...Op) (TxnResult, error) {
	t := c.Txn().Then(ops...)
	t.verb = verbBatch
	return t.Commit(ctx)
}

// TxnResult is the result of a committed transaction.
type TxnResult struct {
	// Succeeded is true if all comparisons held and the Then operations were applied, and
	// false if the Else operations were applied.
	Succeeded bool
	// FailedCompare is the 1-based index of the first comparison that failed, or 0 if all
	// held. It names a range, not necessarily the first false one, only if all others held.
	FailedCompare int
	// Version is the version of all writes in the transaction. It is 0 if the keys are in
	// several slots or a range is compared; each write then has its own version in Results.
	Version  uint64
	Repeated bool // an earlier attempt with the same request ID produced this result
	// Results holds one result for each operation that was applied, in order. It is nil if
	// ResultsLost is set.
	Results []OpResult
	// ResultsLost reports that the result is Repeated and that Results was too large for
	// the shard to retain for retries. The outcome of the transaction is still certain.
	ResultsLost bool
	// VersionsLost reports that a transaction over several slots was retried and that the
	// versions that it produced are no longer known. They are 0 in Results. The outcome of
	// the transaction is still certain.
	VersionsLost bool
}

// OpResult is the result of one operation in a transaction. Fields that do not apply to the
// operation are zero.
type OpResult struct {
	Key     string
	Found   bool      // OpGet, OpExpire and OpPersist: whether the key existed
	Value   []byte    // OpGet: the value
	Version uint64    // OpGet: version of the value; with CrossSlot, also that of a write
	Expires time.Time // OpGet: the expiration time, or zero if the key has no TTL
	Number  int64     // OpAdd: the value after the addition
	// Ephemeral reports that the key read by OpGet is ephemeral.
	Ephemeral bool
	// Previous is the item that an operation with WithPrevious replaced, or nil if the key
	// did not exist.
	Previous *Item
}

// Compare is a condition on one key or range, for use with [Txn.If]. In version comparisons, a key
// that does not exist has version 0. Values are compared bytewise.
type Compare struct {
	kind    kvv1.CompareKind
	key     string
	version uint64
	value   []byte
	of      *rangeRead    // nil unless it is of a range
	window  *fence.Window // nil unless it is the guard of a lock
	problem string

	expirations *firstExpirations // end an unchanged range; it may be nil
}

// KeyAbsent holds if the key does not exist.
func KeyAbsent(key string) Compare {
	return Compare{kind: kvv1.CompareKind_COMPARE_KIND_ABSENT, key: key}
}

// KeyPresent holds if the key exists.
func KeyPresent(key string) Compare {
	return Compare{kind: kvv1.CompareKind_COMPARE_KIND_PRESENT, key: key}
}

// VersionIs holds if the key's version is v. A key that does not exist has version 0.
func VersionIs(key string, v uint64) Compare {
	return Compare{kind: kvv1.CompareKind_COMPARE_KIND_VERSION_EQUAL, key: key, version: v}
}

// VersionIsNot holds if the key's version is not v.
func VersionIsNot(key string, v uint64) Compare {
	return Compare{kind: kvv1.CompareKind_COMPARE_KIND_VERSION_NOT_EQUAL, key: key, version: v}
}

// VersionBelow holds if the key's version is less than v.
func VersionBelow(key string, v uint64) Compare {
	c := Compare{kind: kvv1.CompareKind_COMPARE_KIND_VERSION_LESS, key: key, version: v}
	if v == 0 {
		c.problem = "VersionBelow requires a version greater than 0"
	}
	return c
}

// VersionAbove holds if the key's version is greater than v.
func VersionAbove(key string, v uint64) Compare {
	return Compare{kind: kvv1.CompareKind_COMPARE_KIND_VERSION_GREATER, key: key, version: v}
}

// ValueIs holds if the key exists and its value equals value.
func ValueIs(key string, value []byte) Compare {
	return Compare{kind: kvv1.CompareKind_COMPARE_KIND_VALUE_EQUAL, key: key, value: value}
}

// ValueIsNot holds if the key does not exist or its value differs from value.
func ValueIsNot(key string, value []byte) Compare {
	return Compare{kind: kvv1.CompareKind_COMPARE_KIND_VALUE_NOT_EQUAL, key: key, value: value}
}

// ValueBelow holds if the key exists and its value sorts before value.
func ValueBelow(key string, value []byte) Compare {
	return Compare{kind: kvv1.CompareKind_COMPARE_KIND_VALUE_LESS, key: key, value: value}
}

// ValueAbove holds if the key exists and its value sorts after value.
func ValueAbove(key string, value []byte) Compare {
	return Compare{kind: kvv1.CompareKind_COMPARE_KIND_VALUE_GREATER, key: key, value: value}
}

// Op is one operation of a transaction.
type Op struct {
	verb  verb
	key   string
	value []byte
	delta int64
	isSum bool // it is a put that stands for Tx.Add
	params
}

// OpPut writes a key in a transaction. It accepts [WithTTL], [KeepTTL] and [WithPrevious].
// Express conditions with [Txn.If].
func OpPut(key string, value []byte, opts ...WriteOption) Op {
	op := Op{verb: verbPut, key: key, value: value}
	op.apply(opts)
	return op
}

// OpDelete deletes a key in a transaction. It accepts [WithPrevious].
func OpDelete(key string, opts ...WriteOption) Op {
	op := Op{verb: verbDelete, key: key}
	op.apply(opts)
	return op
}

// OpAdd adds delta to an integer in a transaction; see [Client.Add].
func OpAdd(key string, delta int64) Op { return Op{verb: verbAdd, key: key, delta: delta} }

// OpGet reads a key in a transaction. It sees the effects of the operations before it.
func OpGet(key string) Op { return Op{verb: verbGet, key: key} }

// OpExpire sets the TTL of a key in a transaction. A missing key is not an error;
// [OpResult.Found] is then false.
func OpExpire(key string, ttl time.Duration) Op {
	op := Op{verb: verbExpire, key: key}
	op.expiry, op.ttl = kvv1.Expiry_EXPIRY_AFTER, ttlMicros(ttl)
	if problem := ttlProblem(ttl); problem != "" {
		op.reject("%s", problem)
	}
	return op
}

// OpPersist removes the TTL of a key in a transaction. A missing key is not an error;
// [OpResult.Found] is then false.
func OpPersist(key string) Op { return Op{verb: verbPersist, key: key} }
