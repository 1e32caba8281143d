package command

import (
	"bytes"
	"context"
	"math"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
)

// maxViewWork bounds the bytes of all values that the commands on one view produce.
const maxViewWork = 256 << 20

// View is a private copy of some keys. Commands change the copy. Commit returns a transaction that
// applies the changes if the keys and ranges that were read are unchanged.
type View struct {
	env     *Env
	keys    [][]byte
	entries []*entry // parallel to keys
	byKey   map[string]*entry
	stored  int // bytes of the values as they were read
	work    int
	aborted protocol.Value
	clock   *entry          // see time
	steps   int             // counts the calls of Step
	undo    []savedEntry    // see Try
	journal journal         // see SeparateSteps
	moment  uint64          // see time
	ctx     context.Context // set by RunAll and Try
	outbox  outbox          // see WithOutbox
	kept    int             // counts the replies with strings; see charge
	lazyReads
	surveys
	unchecked bool             // see RunUnchecked
	watched   []*kvv1.KeyRange // see Watch
}

// item is the state of a key. Its value is never modified in place.
type item struct {
	exists bool
	value  []byte // of a collection, its head as it was read
	expiry expiry
	kind   collection.Type // None for a string
}

type entry struct {
	item
	key        []byte
	version    uint64                 // as read; 0 if the key was absent
	now        uint64                 // the time of the key's shard
	answer     *kvv1.Answer           // to its read
	read       bool                   // the commit compares its version
	written    bool                   // it was replaced or deleted, so it no longer depends on what is stored
	dirty      bool                   // that write is not in the journal yet
	elements   *collection.Collection // nil until a command on a collection uses the key
	cache      *collection.Cache      // of the stored collection
	origin     *entry                 // set by a rename; see stored
	ephemeral  bool                   // the stored key has an owner, and no command has replaced or deleted it
	ttlChanged bool
	onlyTTL    bool // the writes that are not in the journal have only set or removed the TTL
	pending    bool // the current step has written it
	step       int  // the last one that named the key
	charge
}

// NewView returns a view of distinct keys, given the answers to their reads.
func NewView(env *Env, keys [][]byte, answers []*kvv1.Answer, source Source) *View {
	v := &View{env: env, keys: slices.Clip(keys), entries: make([]*entry, 0, len(keys)), byKey: make(map[string]*entry, len(keys))}
	v.source = source
	v.addEntries(keys, answers)
	if len(keys) > 0 {
		v.clock = v.entries[0]
	}
	return v
}

func (v *View) addEntries(keys [][]byte, answers []*kvv1.Answer) {
	entries := make([]entry, len(keys))
	for i, a := range answers {
		e := &entries[i]
		*e = entry{key: keys[i], answer: a, version: a.Version, now: v.env.shardTime(a), ephemeral: a.Ephemeral}
		e.item = item{exists: a.Found, value: a.Value, kind: collection.Type(a.Collection.GetType())}
		if a.ExpiresUs != 0 {
			e.expiry = expiry{mode: kvv1.Expiry_EXPIRY_AT, micros: a.ExpiresUs}
		}
		v.entries, v.byKey[string(e.key)] = append(v.entries, e), e
		v.stored += len(a.Value)
	}
}

// has reports whether a key is part of the view. During a Step, only the keys of that step are.
func (v *View) has(key []byte) bool {
	e := v.byKey[string(key)]
	return e != nil && e.step == v.steps
}

// Version returns the stored version of a key, which is 0 if it is absent, and makes Commit depend on it.
func (v *View) Version(key []byte) uint64 {
	e := v.byKey[string(key)]
	e.read = true
	return e.version
}

// Abort discards all changes. The first reason becomes the result of Aborted.
func (v *View) Abort(reason protocol.Value) {
	if !v.aborted.IsError() {
		v.aborted = reason
	}
}

// Aborted returns an error reply if the view must not be committed, and null otherwise.
func (v *View) Aborted() protocol.Value { return v.aborted }

// Run runs a plan whose keys are all part of the view.
func (v *View) Run(p *Plan) protocol.Value {
	switch {
	case v.aborted.IsError():
		return v.aborted
	case p.Apply != nil:
		return p.Apply(v)
	case p.readsTTL:
		v.read(p.Ops[0].Key)
	}
	answers := make([]*kvv1.Answer, len(p.Ops))
	for i, op := range p.Ops {
		answers[i] = v.do(op)
	}
	if v.aborted.IsError() {
		return v.aborted
	}
	return p.Finish(answers)
}

// Commit returns the transaction, or nil if nothing was written. If its answer is a Conflict, another writer
// came first, and its LeafAnswers, if it has any, are good for a new view.
func (v *View) Commit() *kvv1.Operation {
	if !v.journal.changed {
		return nil
	}
	return v.Verify()
}

// Conflict reports whether the transaction of a view had no effect because its keys have changed.
func Conflict(a *kvv1.Answer) bool {
	kind := a.Error.GetKind()
	return a.Error == nil && a.Otherwise || Outdated(a) || kind == kvv1.ErrorKind_ERROR_KIND_CONDITION_FAILED || kind == wrongType
}

// Verify is Commit for a view that may have only read. It returns nil if the replies depend on no key.
func (v *View) Verify() *kvv1.Operation {
	txn := &kvv1.Txn{Then: v.journal.finish()}
	for _, e := range v.entries {
		if e.read {
			txn.Compares = append(txn.Compares, Unchanged(e.key, e.version))
		}
		if e.dirty {
			txn.Then = e.appendWrites(txn.Then)
		}
	}
	if parts(txn) == 0 {
		return nil
	}
	requireUnchanged(txn, v.ranges)
	requireUnchanged(txn, v.watched)
	// Reading again in the same log entry spares a retry one round trip. Without that, a node that is
	// not the leader would lose every race for a busy key. Across slots it would cost more than it saves,
	// because every shard would be locked even after a comparison has failed. These reads count toward
	// the shard's limits whichever branch it takes.
	oneSlot := OneSlot(v.keys) && len(v.ranges)+len(v.watched) == 0
	if len(txn.Compares) > 0 && !v.undeclared && parts(txn)+len(v.keys) <= txnsize.SmallParts && v.stored <= state.MaxTxnRead && oneSlot {
		for _, e := range v.entries {
			txn.Otherwise = append(txn.Otherwise, leafOf(Load(e.key)))
		}
	}
	return transaction(txn)
}

// appendWrites appends the leaves that give the key its state in the view.
func (e *entry) appendWrites(leaves []*kvv1.Leaf) []*kvv1.Leaf {
	switch {
	case !e.exists:
		return append(leaves, &kvv1.Leaf{Kind: kindDelete, Key: e.key})
	case e.onlyTTL:
		return append(leaves, leafOf(e.expiry.change(e.key)))
	case e.ephemeral:
		return append(leaves, e.writeKeepingOwner()...)
	}
	return append(leaves, leafOf(e.expiry.put(e.key, e.value)))
}

// writeKeepingOwner returns the writes for an ephemeral key, which any other put would make permanent.
func (e *entry) writeKeepingOwner() []*kvv1.Leaf {
	leaves := []*kvv1.Leaf{leafOf(expiry{mode: kvv1.Expiry_EXPIRY_KEEP}.put(e.key, e.value))}
	if e.ttlChanged {
		leaves = append(leaves, leafOf(e.expiry.change(e.key)))
	}
	return leaves
}

// Unchanged is the comparison that a key still has a version, or is still absent if that is 0.
func Unchanged(key []byte, version uint64) *kvv1.Compare {
	return &kvv1.Compare{Kind: kvv1.CompareKind_COMPARE_KIND_VERSION_EQUAL, Key: key, Version: version}
}

func (v *View) now(key []byte) uint64 { return v.byKey[string(key)].now }

// time returns the time of the first key's shard, or an estimate if there are no keys. It stands still.
func (v *View) time() uint64 {
	if v.clock != nil {
		return v.clock.now
	}
	if v.moment == 0 {
		v.moment = uint64(v.env.ShardTime().UnixMicro())
	}
	return v.moment
}

func (v *View) read(key []byte) item {
	e := v.byKey[string(key)]
	if !e.written {
		e.stored().read = true
	}
	return e.item
}

func (v *View) write(key []byte, it item) {
	if e := v.byKey[string(key)]; v.spend(len(it.value)) && v.chargeValue(e, len(it.value)) {
		e.item, e.written, e.ephemeral, e.onlyTTL = it, true, false, false
		e.pending, e.dirty, e.elements, v.journal.changed = true, true, nil, true
	}
}

// amend is write for the commands that change a key instead of replacing it, so it keeps its owner.
func (v *View) amend(key []byte, it item) {
	e := v.byKey[string(key)]
	ephemeral := e.ephemeral && it.exists
	e.ttlChanged = e.ttlChanged || it.expiry != e.expiry
	v.write(key, it)
	e.ephemeral = ephemeral
}

// expireString is amend for a new TTL, which the commit must not turn into a write of the value (DJ1).
func (v *View) expireString(key []byte, it item) {
	e := v.byKey[string(key)]
	onlyTTL := !e.dirty || e.onlyTTL
	v.amend(key, it)
	e.onlyTTL = onlyTTL
}

// update writes a value and keeps the TTL.
func (v *View) update(key, value []byte) {
	v.amend(key, item{exists: true, value: value, expiry: v.read(key).expiry})
}

// modify is update for the commands that leave a key alone, and its watchers too, if its value stays
// the same. The value must not be empty.
func (v *View) modify(key, value []byte) {
	if bytes.Equal(v.read(key).value, value) {
		v.spend(len(value))
	} else {
		v.update(key, value)
	}
}

// spend reports whether commands may produce so many more bytes, and aborts the view if not.
func (v *View) spend(bytes int) bool {
	if v.work += bytes; v.work > maxViewWork {
		v.Abort(TooLarge("the transaction or script produces more than %d MiB of values; nothing was written", maxViewWork>>20))
	}
	return v.work <= maxViewWork
}

// do answers an operation as a shard would.
func (v *View) do(op *kvv1.Operation) *kvv1.Answer {
	switch {
	case isRename(op.Txn):
		return v.doRename(op.Txn)
	case op.Kind == kindTxn:
		return v.doTxn(op.Txn)
	case kvop.IsCommand(op):
		return v.doCommand(op)
	case op.Condition != kvv1.Condition_CONDITION_NONE && v.peek(op.Key).exists != (op.Condition == ifPresent):
		return refusal(kvv1.ErrorKind_ERROR_KIND_CONDITION_FAILED)
	}
	return v.doLeaf(leafOf(op))
}

// doTxn knows the transactions of this package, whose only comparison is that a key is absent.
func (v *View) doTxn(txn *kvv1.Txn) *kvv1.Answer {
	for _, c := range txn.Compares {
		if v.peek(c.Key).exists {
			return &kvv1.Answer{Otherwise: true}
		}
	}
	answer := &kvv1.Answer{}
	for _, l := range txn.Then {
		a := v.doLeaf(l)
		if a.Error != nil { // only the first leaf of such a transaction can fail
			return a
		}
		answer.Leaves = append(answer.Leaves, &kvv1.LeafAnswer{Found: a.Found, Value: a.Value})
	}
	return answer
}

// before returns the state that a leaf finds. A plain put or delete does not depend on it.
func (v *View) before(l *kvv1.Leaf) item {
	switch {
	case l.Expiry == kvv1.Expiry_EXPIRY_KEEP:
		return v.read(l.Key)
	case l.Kind != kindPut && l.Kind != kindDelete || l.WantPrevious || l.IfPresent:
		return v.peek(l.Key)
	}
	return item{}
}

func (v *View) doLeaf(l *kvv1.Leaf) *kvv1.Answer {
	old := v.before(l)
	a := &kvv1.Answer{Found: old.exists, ShardTimeUs: v.now(l.Key)}
	if old.kind != collection.None {
		if l.WantPrevious || l.Kind == kindAdd || l.Kind == kindGet && !l.AnyType {
			return refusal(wrongType)
		}
		a.Collection = v.byKey[string(l.Key)].describe()
	}
	if l.WantPrevious && old.exists {
		a.Previous = &kvv1.Previous{Found: true, Value: old.value}
	}
	e := expiry{mode: l.Expiry, micros: l.TtlUs}
	if l.Expiry == kvv1.Expiry_EXPIRY_KEEP {
		e = old.expiry
	}
	stored := func(value []byte) item {
		if l.Expiry == kvv1.Expiry_EXPIRY_AT && l.TtlUs <= a.ShardTimeUs { // shard time never goes back
			return item{}
		}
		return item{exists: true, value: value, expiry: e}
	}
	switch l.Kind {
	case kindGet:
		a.Value, a.ExpiresUs = old.value, old.expiry.deadline(a.ShardTimeUs)
	case kindPut:
		if l.Expiry == kvv1.Expiry_EXPIRY_KEEP {
			v.amend(l.Key, stored(l.Value))
		} else {
			v.write(l.Key, stored(l.Value))
		}
	case kindDelete:
		if old.exists || !l.IfPresent {
			v.write(l.Key, item{})
		}
	case kindExpire:
		if it := stored(old.value); it.exists && old.kind != collection.None {
			v.expireCollection(l.Key, e)
		} else if old.exists {
			v.expireString(l.Key, it)
		}
	case kindAdd:
		return v.add(l.Key, old, l.Delta)
	}
	return a
}

func (v *View) add(key []byte, old item, delta int64) *kvv1.Answer {
	n, valid := protocol.ParseInt(old.value)
	switch {
	case old.exists && !valid:
		return refusal(kvv1.ErrorKind_ERROR_KIND_NOT_A_NUMBER)
	case delta > 0 && n > math.MaxInt64-delta || delta < 0 && n < math.MinInt64-delta:
		return refusal(kvv1.ErrorKind_ERROR_KIND_OVERFLOW)
	}
	v.update(key, decimal(n+delta))
	return &kvv1.Answer{Counter: n + delta}
}

func refusal(kind kvv1.ErrorKind) *kvv1.Answer { return &kvv1.Answer{Error: &kvv1.Error{Kind: kind}} }
