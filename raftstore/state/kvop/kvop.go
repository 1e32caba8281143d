package kvop

import (
	"fmt"
	"iter"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// The numbers of these enums are the same on the wire and in the log; beyond the
// highest that this build knows, an operation is refused before it is converted.
const (
	_ = uint(kvv1.Condition_CONDITION_ABSENT_OR_OWNED) - uint(state.IfAbsentOrOwned)
	_ = uint(kvv1.Expiry_EXPIRY_WITH_OWNER) - uint(state.WithOwner)
	_ = uint(kvv1.CompareKind_COMPARE_KIND_VALUE_GREATER) - uint(state.CompareValueGreater)
)

var stateKind = map[kvv1.OperationKind]state.OpKind{
	kvv1.OperationKind_OPERATION_KIND_GET:    state.OpGet,
	kvv1.OperationKind_OPERATION_KIND_PUT:    state.OpPut,
	kvv1.OperationKind_OPERATION_KIND_DELETE: state.OpDelete,
	kvv1.OperationKind_OPERATION_KIND_ADD:    state.OpAdd,
	kvv1.OperationKind_OPERATION_KIND_EXPIRE: state.OpExpire,
	kvv1.OperationKind_OPERATION_KIND_TXN:    state.OpTxn,

	kindCollection: state.OpCollection,
}

// Key is the key by which an operation is routed: its own, or one of its
// transaction's if it names none. A cross-slot transaction goes by its lowest slot.
func Key(op *kvv1.Operation) []byte {
	t := op.Txn
	switch {
	case t != nil && (t.CrossSlot || HasRanges(t)):
		return homeKey(t)
	case t == nil || len(op.Key) > 0:
		return op.Key
	case len(t.Compares) > 0:
		return t.Compares[0].GetKey()
	case len(t.Then) > 0:
		return t.Then[0].GetKey()
	case len(t.Otherwise) > 0:
		return t.Otherwise[0].GetKey()
	}
	return nil
}

// SpansSlots reports whether an operation is a cross-slot transaction whose keys are in more than one
// slot, or has ranges. It needs a coordinator, and must not be proposed as it is.
func SpansSlots(op *kvv1.Operation) bool {
	if HasRanges(op.Txn) {
		return true
	}
	if !op.Txn.GetCrossSlot() {
		return false
	}
	previous := shardmap.SlotEnd
	for key := range partsOf(op.Txn) {
		slot := shardmap.SlotOf(key)
		if previous != shardmap.SlotEnd && slot != previous {
			return true
		}
		previous = slot
	}
	return false
}

// homeKey returns a key of the transaction's lowest slot.
func homeKey(t *kvv1.Txn) (home []byte) {
	lowest := shardmap.SlotEnd
	for key := range partsOf(t) {
		if slot := shardmap.SlotOf(key); slot < lowest {
			home, lowest = key, slot
		}
	}
	return home
}

// partsOf yields the key and value of each comparison and operation, except for ranges.
func partsOf(t *kvv1.Txn) iter.Seq2[[]byte, []byte] {
	return func(yield func(key, value []byte) bool) {
		for _, c := range t.Compares {
			if !IsRange(c) && !yield(c.GetKey(), c.GetValue()) {
				return
			}
		}
		for _, leaves := range [...][]*kvv1.Leaf{t.Then, t.Otherwise} {
			for _, l := range leaves {
				if !yield(l.GetKey(), l.GetValue()) {
					return
				}
			}
		}
	}
}

// Write is the shard's form of a write that passed Check. The caller fills in the user of its
// KeyOwner.
func Write(op *kvv1.Operation, request state.RequestID) state.Op {
	o := state.Op{
		Key: Key(op), Value: op.Value, Request: request, RestoreFence: op.RestoreFence,
		Condition: state.Condition(op.Condition), IfVersion: op.IfVersion,
		Expiry: state.Expiry(op.Expiry), TTL: op.TtlUs, Delta: op.Delta, Previous: op.WantPrevious,
	}
	if len(op.Owner) > 0 {
		o.KeyOwner = new(state.KeyOwner)
		copy(o.KeyOwner.ID[:], op.Owner)
	}
	switch op.Kind { // the map is for the rest: these are the hot ones
	case kvv1.OperationKind_OPERATION_KIND_PUT:
		o.Kind = state.OpPut
	case kvv1.OperationKind_OPERATION_KIND_DELETE:
		o.Kind = state.OpDelete
	default:
		o.Kind = stateKind[op.Kind]
		o.Txn, o.Prepaid = txnOf(op.Txn), op.Prepaid
	}
	return o
}

func txnOf(t *kvv1.Txn) *state.Txn {
	if t == nil {
		return nil
	}
	txn := &state.Txn{Then: leavesOf(t.Then), Else: leavesOf(t.Otherwise)}
	if len(t.Compares) > 0 {
		txn.Compares = make([]state.Compare, len(t.Compares))
	}
	var home []byte
	for i, c := range t.Compares {
		if IsRange(c) { // a comparison that always holds keeps the numbers of the others
			if home == nil {
				home = homeKey(t)
			}
			txn.Compares[i] = state.Compare{Kind: state.CompareVersionLess, Key: home, Version: state.MaxVersion}
			continue
		}
		txn.Compares[i] = state.Compare{Kind: state.CompareKind(c.Kind), Key: c.Key, Version: c.Version, Value: c.Value}
	}
	return txn
}

func leavesOf(leaves []*kvv1.Leaf) []state.Op {
	if len(leaves) == 0 {
		return nil
	}
	ops := make([]state.Op, len(leaves))
	for i, l := range leaves {
		ops[i] = state.Op{
			Kind: stateKind[l.Kind], Key: l.Key, Value: l.Value, Expiry: state.Expiry(l.Expiry), TTL: l.TtlUs,
			Delta: l.Delta, Previous: l.WantPrevious, NewVersion: l.NewVersion,
		}
		if l.AnyType {
			ops[i].Condition = state.AnyType
		}
		if l.IfPresent {
			ops[i].Condition = state.IfPresent
		}
	}
	return ops
}

// isPlain reports whether an operation is a put or delete and no more, which needs
// no look at fields that it has not.
func isPlain(op *kvv1.Operation) bool {
	return (op.Kind == kvv1.OperationKind_OPERATION_KIND_PUT || op.Kind == kvv1.OperationKind_OPERATION_KIND_DELETE) &&
		op.Condition == 0 && op.IfVersion == 0 && op.Expiry == 0 && op.TtlUs == 0 && op.Delta == 0 && op.Txn == nil && len(op.Owner) == 0
}

// Limits are a node's own bounds, which may be lower than the shards'.
type Limits struct {
	MaxKeyBytes, MaxValueBytes int
	// MaxElementBytes, if set, applies to the elements of collections instead of MaxValueBytes.
	MaxElementBytes int
}

// KeyLimit returns the longest key that an operation may name. MaxKeyBytes applies only to
// operations that can create a key, so keys written under a higher limit remain accessible.
func (l Limits) KeyLimit(kind kvv1.OperationKind) int {
	if kind == kvv1.OperationKind_OPERATION_KIND_PUT || kind == kvv1.OperationKind_OPERATION_KIND_ADD {
		return l.MaxKeyBytes
	}
	return state.MaxKeyBytes
}

// IfWrittenBy is the condition of a delete job's operations. Clients cannot use it.
const IfWrittenBy = kvv1.Condition(state.IfWrittenBy)

func knownCondition(c kvv1.Condition) bool {
	return 0 <= c && c <= kvv1.Condition_CONDITION_ABSENT_OR_OWNED || c == IfWrittenBy
}

// Check refuses a write that could never be applied, as Invalid, TooLarge or CrossSlot. Keys
// and values of a write that is no transaction are the caller's to bound.
func (l Limits) Check(op *kvv1.Operation) error {
	if isPlain(op) {
		return nil
	}
	if !knownCondition(op.Condition) || !knownExpiry(op.Expiry) {
		return kverr.New(kverr.Invalid, "condition %d or expiry mode %d is not supported by this node", op.Condition, op.Expiry)
	}
	if len(op.Owner) > 0 {
		if err := CheckOwner(op.Owner); err != nil {
			return err
		}
	}
	if op.Txn != nil {
		if err := l.checkTxn(op.Txn); err != nil {
			return err
		}
	}
	o := Write(op, state.RequestID{})
	if SpansSlots(op) {
		if err := o.Txn.Validate(); err != nil {
			return err
		}
		o.Txn = &state.Txn{Then: []state.Op{{Kind: state.OpGet, Key: o.Key}}} // what remains to check is the operation's own fields
	}
	return o.Validate()
}

func knownExpiry(e kvv1.Expiry) bool { return e >= 0 && e <= kvv1.Expiry_EXPIRY_WITH_OWNER }

// CheckOwner refuses what cannot be the ID of an owner of ephemeral keys.
func CheckOwner(id []byte) error {
	if want := len(state.KeyOwner{}.ID); len(id) != want {
		return kverr.New(kverr.Invalid, "the owner is %d bytes long; it must be %d bytes", len(id), want)
	}
	return nil
}

// OnlyRemoves is state.Txn.OnlyRemoves for the wire form.
func OnlyRemoves(op *kvv1.Operation) bool {
	t := op.Txn
	return t != nil && len(t.Compares)+len(t.Otherwise) == 0 &&
		!slices.ContainsFunc(t.Then, func(l *kvv1.Leaf) bool { return !l.GetIfPresent() || l.GetWantPrevious() })
}

// MeasureTxn returns the number of parts of a transaction, which may be nil, and the bytes of their keys
// and values.
func MeasureTxn(t *kvv1.Txn) (parts, data int) {
	if t == nil {
		return 0, 0
	}
	for key, value := range partsOf(t) {
		parts, data = parts+1, data+len(key)+len(value)
	}
	for _, c := range t.Compares {
		if IsRange(c) {
			n, bytes := MeasureRange(c.Range)
			if usesSharedVersions(t, c) {
				n = txnsize.RangeParts
			}
			parts, data = parts+n, data+bytes
		}
	}
	return parts, data
}

// checkTxn refuses what Write cannot convert, and what is over the limits.
func (l Limits) checkTxn(t *kvv1.Txn) error {
	if err := CheckTxnSize(t); err != nil {
		return err
	}
	bounded := func(key, value []byte, maxKey int) error {
		if key = database.Key(key); len(key) > maxKey || len(value) > l.MaxValueBytes {
			return kverr.New(kverr.TooLarge, "the transaction has a key of %d bytes with a value of %d bytes; the limits are %d and %d",
				len(key), len(value), maxKey, l.MaxValueBytes)
		}
		return nil
	}
	for _, c := range t.Compares {
		if IsRange(c) {
			continue // see CheckRanges
		}
		if c.GetKind() < 0 || c.GetKind() > kvv1.CompareKind_COMPARE_KIND_VALUE_GREATER {
			return kverr.New(kverr.Invalid, "comparison type %d is not supported by this node", c.GetKind())
		}
		if err := bounded(c.GetKey(), c.GetValue(), state.MaxKeyBytes); err != nil {
			return err
		}
	}
	for _, leaves := range [][]*kvv1.Leaf{t.Then, t.Otherwise} {
		moves := moveCheck{branch: leaves}
		for _, leaf := range leaves {
			if stateKind[leaf.GetKind()] == 0 || !knownExpiry(leaf.GetExpiry()) {
				return kverr.New(kverr.Invalid, "transaction operation %d with expiry mode %d is not supported by this node", leaf.GetKind(), leaf.GetExpiry())
			}
			var err error
			if leaf.GetKind() == kindCollection {
				err = moves.limitsFor(l, leaf).CheckCommand(leaf.Key, leaf.Value)
			} else {
				err = bounded(leaf.GetKey(), leaf.GetValue(), l.KeyLimit(leaf.GetKind()))
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// Answer fills in the answer to a write; false when it was decided against it, and
// the error is still to be set.
func Answer(a *kvv1.Answer, r *state.Result) bool {
	a.Repeated = r.Repeated
	d := r.Detail
	if r.Verdict == state.Expired || r.Verdict == state.TooFar {
		a.ShardTimeUs = r.Version
	}
	if r.Verdict != state.Applied {
		if d != nil {
			a.Found, a.Version, a.Otherwise, a.Part = d.Found, d.KeyVersion, d.Else, uint32(d.Part)
		}
		return false
	}
	a.Version = r.Version
	if d == nil {
		return true
	}
	a.Found, a.Counter, a.Otherwise, a.DetailDropped = d.Found, d.Number, d.Else, d.Dropped
	a.Previous, a.Part, a.Value = previousOf(d.Previous), uint32(d.Part), d.Reply
	if len(d.Leaves) > 0 {
		a.Leaves = make([]*kvv1.LeafAnswer, len(d.Leaves))
	}
	for i := range d.Leaves {
		l := &d.Leaves[i]
		a.Leaves[i] = &kvv1.LeafAnswer{
			Found: l.Found, Value: l.Value.Data, Version: l.Value.Version, ExpiresUs: l.Value.Expires,
			Ephemeral: l.Value.Ephemeral, Counter: l.Number, Previous: previousOf(l.Previous),
		}
		if l.Value.Collection {
			a.Leaves[i].Collection = Describe(l.Value.Data)
		} else if l.Reply != nil {
			a.Leaves[i].Value = l.Reply
		}
	}
	return true
}

func previousOf(v *state.Value) *kvv1.Previous {
	if v == nil {
		return nil
	}
	return &kvv1.Previous{Found: true, Value: v.Data, Version: v.Version, ExpiresUs: v.Expires, Ephemeral: v.Ephemeral}
}

// Refusal is the error of a write that was decided against, or not decided. It names
// the key: of a transaction that of the leaf that was refused.
func Refusal(r *state.Result, op *state.Op) *kverr.Error {
	e := &kverr.Error{Kind: r.Verdict.Kind(), Message: refusalText(r, op)}
	switch {
	case r.Detail != nil && r.Detail.Incomplete:
		e.Err = wire.ErrIncompleteCollection
	case r.Verdict == state.Reused:
		e.Err = wire.ErrReusedID
	case r.Verdict == state.NotPrimary:
		e.Err = kverr.ErrNotPrimary
	case r.Verdict == state.TableFull, r.Verdict == state.EphemeralFull:
		e.RetryAfter = tableFullRetry
	case e.Kind == kverr.Overloaded:
		e.RetryAfter = lockedRetry
	case e.Kind == kverr.None, e.Kind == kverr.OutcomeUnknown: // what this build cannot read it cannot vouch for
		e.Kind, e.Message = kverr.OutcomeUnknown, r.Verdict.String()
	}
	return e
}

// tableFullRetry is the hint at a full request table: its records go as their
// callers close them.
const tableFullRetry = time.Second

// lockedRetry is about the time in which a transaction ends under load.
const lockedRetry = 20 * time.Millisecond

func refusalText(r *state.Result, op *state.Op) string {
	d := r.Detail
	switch {
	case r.Verdict == state.CondFailed && d != nil && !d.Found:
		return fmt.Sprintf("not applied: the condition on %.64q does not hold: the key does not exist", database.Key(op.Key))
	case r.Verdict == state.CondFailed && d != nil:
		return fmt.Sprintf("not applied: the condition on %.64q does not hold: its version is %d", database.Key(op.Key), d.KeyVersion)
	case op.Txn != nil && d != nil && d.Part > 0:
		branch, leaves := "then", op.Txn.Then
		if d.Else {
			branch, leaves = "else", op.Txn.Else
		}
		if d.Part <= len(leaves) {
			return fmt.Sprintf("not applied: operation %d of %q, on %.64q: %s", d.Part, branch, database.Key(leaves[d.Part-1].Key), reason(r, &leaves[d.Part-1]))
		}
	}
	return "not applied: " + reason(r, op)
}

// AgeMicros is the age of an answer as the wire has it: rounded up, so that nothing is
// told to be younger than it is, and at least 1, since 0 is "not known". So is an age
// below 0.
func AgeMicros(age time.Duration) uint64 {
	if age < 0 {
		return 0
	}
	return max(1, uint64((age+time.Microsecond-1)/time.Microsecond))
}
