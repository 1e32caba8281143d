package client

import (
	"errors"
	"fmt"
	"strconv"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/shardmap"
)

// This file makes the requests of transactions, and reads their answers.

const (
	// maxTxnRead bounds the bytes of the values that one transaction reads.
	maxTxnRead = 8 << 20
	// maxTxnShards bounds the shards of one transaction. Only the nodes refuse more.
	maxTxnShards = 128
)

// fill makes the call of the transaction. Everything is copied: the message is
// shared by all attempts.
func (t *Txn) fill(c *call) {
	c.window = t.window()
	b := txnBuilder{txn: t, limits: &t.client.limits, anySlots: c.used&optCrossSlot != 0}
	pb := &kvv1.Txn{Reservation: t.reservation, ReserveUs: uint64(t.reserveFor.Microseconds()), RefuseOutdated: t.refuseOutdated}
	for i := range t.compares {
		pb.Compares = append(pb.Compares, b.compare(&t.compares[i]))
	}
	for i := range t.then {
		pb.Then = append(pb.Then, b.operation(&t.then[i]))
	}
	for i := range t.otherwise {
		pb.Otherwise = append(pb.Otherwise, b.operation(&t.otherwise[i]))
	}
	pb.Hold, pb.Optimistic = t.hold, t.optimistic
	b.addRanges(c, pb)
	if problem := c.params.check(t.verb); problem != "" {
		b.refuse(invalid(t.verb.String(), b.key, "%s", problem))
	}
	if b.parts == 0 {
		b.refuse(invalid(t.verb.String(), "", "the transaction has no operations"))
	}
	checkSize := txnsize.Check
	if beginsWithCommand(pb) {
		checkSize = txnsize.CheckBulk
	}
	if err := checkSize(b.parts, b.data); err != nil {
		b.refuse(tooLarge(t.verb, b.key, "%v", err))
	}
	if b.err == nil {
		c.key = append(c.key[:0], b.key...)
		c.multiSlot, pb.CrossSlot = b.multiSlot, b.multiSlot
		c.txn, c.txnBytes = pb, proto.Size(pb)
		if size, limit := frameCost(c), t.client.frameLimit(c); size > limit {
			b.refuse(tooLarge(t.verb, b.key, "the transaction has up to %d bytes, the limit is %d", size, limit))
		}
	}
	if b.err != nil {
		c.fail(b.err)
	}
}

// forbidRefusal is for a call that is in doubt. Its own writes would make a retry look outdated (TX13).
func (c *call) forbidRefusal() {
	if c.txn.GetRefuseOutdated() {
		c.txn = proto.CloneOf(c.txn) // earlier frames still refer to it
		c.txn.RefuseOutdated = false
	}
}

// txnBuilder turns compares and operations into messages, and keeps the first
// fault.
type txnBuilder struct {
	txn       *Txn
	limits    *limits
	parts     int
	data      int    // bytes of their keys and values
	key       string // the first of the lowest slot, by which the transaction is routed
	slot      shardmap.Slot
	anySlots  bool // the keys may be in several slots
	multiSlot bool // they are
	err       *Error
}

func (b *txnBuilder) refuse(err *Error) {
	if b.err == nil {
		b.err = err
	}
}

// take checks one compare or operation and returns its key.
func (b *txnBuilder) take(op verb, key string, value []byte, problem string) []byte {
	b.parts++
	b.data += len(key) + len(value)
	if err := b.limits.check(b.txn.verb, op, key, value); err != nil {
		b.refuse(err)
		return nil
	}
	if problem != "" {
		b.refuse(invalid(b.txn.verb.String(), key, "%s", problem))
	}
	k := []byte(key)
	slot := shardmap.SlotOf(k)
	if b.parts == 1 {
		b.key, b.slot = key, slot
	}
	switch {
	case slot == b.slot:
	case b.anySlots:
		b.multiSlot = true
		if slot < b.slot {
			b.key, b.slot = key, slot
		}
	default:
		b.refuse(&Error{Op: b.txn.verb.String(), Key: b.key, Kind: ErrCrossSlot, Err: crossSlot(b.key, b.slot, key, slot)})
	}
	return k
}

func (b *txnBuilder) compare(c *Compare) *kvv1.Compare {
	if c.of != nil {
		return nil // see addRanges
	}
	key := b.take(verbGet, c.key, c.value, c.problem)
	return &kvv1.Compare{Kind: c.kind, Key: key, Version: c.version, Value: append([]byte(nil), c.value...)}
}

func (b *txnBuilder) operation(op *Op) *kvv1.Leaf {
	key := b.take(op.verb, op.key, op.value, op.params.check(op.verb))
	return &kvv1.Leaf{
		Kind: verbs[op.verb].kind, Key: key, Value: append([]byte(nil), op.value...),
		Expiry: op.expiry, TtlUs: op.ttl, Delta: op.delta, WantPrevious: op.previous, AnyType: op.anyType(),
	}
}

// crossSlot says which two keys cannot be changed together.
func crossSlot(a string, slotA shardmap.Slot, b string, slotB shardmap.Slot) error {
	return fmt.Errorf("%s is in slot %d and %s is in slot %d: give the keys of a transaction a common {hash tag}, "+
		"or commit a Txn with the CrossSlot option", quoteKey(a), slotA, quoteKey(b), slotB)
}

func slotOf(key string) shardmap.Slot { return shardmap.SlotOf([]byte(key)) }

// versionOfSlot is the shard version that the answer of a transaction over several slots gives
// for one of them, or 0 if the transaction did not get that far.
func versionOfSlot(a *kvv1.Answer, slot shardmap.Slot) (version uint64) {
	for _, v := range a.GetVersions() {
		if v.GetArc().GetFrom() <= uint32(slot) && uint32(slot) < v.GetArc().GetTo() {
			version = max(version, v.GetVersion())
		}
	}
	return version
}

func (op *Op) apply(opts []WriteOption) {
	for _, opt := range opts {
		opt.write(&op.params)
	}
	const unsupported = optIdentity | optCondition | optSession
	if op.used&unsupported != 0 {
		op.reject("an operation cannot have its own condition, request id or session: use If, or pass the option to Commit")
	}
	if op.used&optExplain != 0 {
		op.reject("Explain describes the whole transaction: pass it to Commit")
	}
	if op.used&optCrossSlot != 0 {
		op.reject("CrossSlot applies to the whole transaction: pass it to Commit")
	}
}

// wrote reports whether an operation that was applied gave its key a version.
func (op *Op) wrote(found bool) bool {
	return op.verb.isWrite() && (found || op.verb != verbExpire && op.verb != verbPersist && op.verb != verbCommand)
}

func (t *Txn) result(c *call) TxnResult {
	a := c.answer
	r := TxnResult{Succeeded: !a.GetOtherwise(), Version: a.GetVersion(), Repeated: a.GetRepeated(), VersionsLost: a.GetVersionsLost()}
	ops := t.then
	if a.GetOtherwise() {
		ops, r.FailedCompare = t.otherwise, int(a.GetPart())
	}
	if a.GetDetailDropped() || len(a.GetLeaves()) != len(ops) {
		r.ResultsLost = true
		return r
	}
	r.Results = make([]OpResult, len(ops))
	for i, leaf := range a.GetLeaves() {
		r.Results[i] = OpResult{
			Key: ops[i].key, Found: leaf.GetFound(), Value: leaf.GetValue(), Version: leaf.GetVersion(),
			Expires: shardInstant(leaf.GetExpiresUs()), Ephemeral: leaf.GetEphemeral(), Number: leaf.GetCounter(),
			Previous: previousItem(ops[i].key, leaf.GetPrevious()),
		}
		// Who allows any slots need not know whether the keys happen to share one.
		if c.used&optCrossSlot != 0 && !c.multiSlot && ops[i].wrote(leaf.GetFound()) {
			r.Results[i].Version = r.Version
		}
	}
	return r
}

// refusedOperation is the key of the operation for which a transaction was refused, if the
// last answer names it.
func refusedOperation(c *call) []byte {
	a := c.try.answer
	if c.txn == nil || a.GetError() == nil || a.GetPart() == 0 {
		return nil
	}
	leaves := c.txn.GetThen()
	if a.GetOtherwise() {
		leaves = c.txn.GetOtherwise()
	}
	if int(a.GetPart()) > len(leaves) {
		return nil
	}
	return leaves[a.GetPart()-1].GetKey()
}

// What an add or an expire cannot say by itself on the wire is sent as a transaction on
// its one key, under the same request id as any write: every node understands that.

var errMissingResult = errors.New("the response is missing the result of the transaction's operation")

// transact makes a transaction of a call that is otherwise ready.
func (c *call) transact(t *kvv1.Txn) {
	c.txn, c.txnBytes = t, proto.Size(t)
	// The parts say it now.
	c.expiry, c.ttl, c.condition, c.ifVersion, c.delta = kvv1.Expiry_EXPIRY_NONE, 0, kvv1.Condition_CONDITION_NONE, 0, 0
}

// addTTL makes an add give the key a deadline if it creates it.
func (c *call) addTTL() {
	key := []byte(string(c.key)) // frames are looked at after the call, whose key is used again
	c.transact(&kvv1.Txn{
		Compares: []*kvv1.Compare{{Kind: kvv1.CompareKind_COMPARE_KIND_ABSENT, Key: key}},
		Then: []*kvv1.Leaf{{
			Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: key, Value: strconv.AppendInt(nil, c.delta, 10),
			Expiry: c.expiry, TtlUs: c.ttl,
		}},
		Otherwise: []*kvv1.Leaf{{Kind: kvv1.OperationKind_OPERATION_KIND_ADD, Key: key, Delta: c.delta}},
	})
}

// deadlineIfVersion makes an expire or persist depend on the key's version. The get is
// for the error, which names the version that there is.
func (c *call) deadlineIfVersion() {
	key := []byte(string(c.key))
	c.transact(&kvv1.Txn{
		Compares: []*kvv1.Compare{
			{Kind: kvv1.CompareKind_COMPARE_KIND_PRESENT, Key: key},
			{Kind: kvv1.CompareKind_COMPARE_KIND_VERSION_EQUAL, Key: key, Version: c.ifVersion},
		},
		Then:      []*kvv1.Leaf{{Kind: kvv1.OperationKind_OPERATION_KIND_EXPIRE, Key: key, Expiry: c.expiry, TtlUs: c.ttl}},
		Otherwise: []*kvv1.Leaf{{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: key, AnyType: true}},
	})
}

// versionDiffers is the error of a deadline whose condition did not hold. The first
// compare tells whether there was a key, also where a repeated answer has lost the rest.
func (c *call) versionDiffers() *Error {
	const absent = 1
	c.inDoubt = false // decided under the request id: no attempt was or will be applied
	e := callError(c, ErrConditionFailed, kverr.New(kverr.CondFailed, "not applied: there is no such key"))
	e.Exists, e.Version = false, 0
	if c.answer.GetPart() == absent {
		return e
	}
	e.Exists = true
	e.Err = kverr.New(kverr.CondFailed, "not applied: the key has a different version")
	if leaves := c.answer.GetLeaves(); len(leaves) == 1 {
		e.Version = leaves[0].GetVersion()
		e.Err = kverr.New(kverr.CondFailed, "not applied: the key's version is %d", e.Version)
	}
	return e
}
