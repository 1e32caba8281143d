package state

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/shardmap"
)

// This file runs the commands of package collection on the store.

// Records reads the store in both directions. The slices are valid until the next call.
type Records = collection.Store

// elements is the part of the store that belongs to one collection.
type elements struct {
	store  Records
	prefix []byte
}

func elementsOf(store Records, slot shardmap.Slot, id collection.ID) *elements {
	return &elements{store, collectionKey(slot, kindElement, id)}
}

func collectionKey(slot shardmap.Slot, kind byte, id collection.ID) []byte {
	return append(appendHeader(make([]byte, 0, keyHeader+len(id)), slot, kind), id[:]...)
}

func (e *elements) key(record []byte) []byte { return slices.Concat(e.prefix, record) }

func (e *elements) Get(key []byte) ([]byte, bool, error) { return e.store.Get(e.key(key)) }

func (e *elements) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	return e.store.Walk(e.key(from), e.key(to), reverse, func(key, value []byte) bool { return visit(key[len(e.prefix):], value) })
}

// Head returns the head of a collection, and the zero head for a string.
func (v *Value) Head() (head collection.Head, err error) {
	if !v.Collection {
		return head, nil
	}
	if head, err = collection.DecodeHead(v.Data); err != nil {
		return head, corrupt("stored collection has the invalid head %.16x", v.Data)
	}
	return head, nil
}

// Incomplete reports whether the value is a collection that an import or a restore has not finished.
func (v *Value) Incomplete() bool {
	head, err := v.Head()
	return err == nil && head.Incomplete
}

// IsHead reports whether a record of the store is the head of a collection.
func IsHead(key, value []byte) bool {
	if len(value) < valueHeader || value[1]&flagCollection == 0 {
		return false
	}
	_, _, ok := ParseDataKey(key)
	return ok
}

// OpenCollection returns the collection with a head, which must be from the same view of the store.
func OpenCollection(store Records, slot shardmap.Slot, head collection.Head) *collection.Collection {
	return collection.Open(head, elementsOf(store, slot, head.ID))
}

// Query runs an encoded command that only reads, on a key whose value is zero if it is absent. It returns
// the encoded reply if the verdict is Applied. The verdict Faulted comes with its cause.
func Query(store Records, slot shardmap.Slot, key []byte, v *Value, command []byte, rules collection.Rules, now uint64, patient bool, cost *collection.Cost) ([]byte, Verdict, error) {
	cmd, err := collection.DecodeCommand(command)
	if err != nil {
		return nil, 0, err
	}
	cmd.Rules, cmd.Patient = rules, patient
	cmd.Reserve = func(int) error { return nil } // the budget and the number of workers bound the memory
	if v.Version != 0 && !v.Collection {
		return outcome(collection.RunOnString(cmd))
	}
	head, err := v.Head()
	if err == nil && v.Version == 0 {
		cmd.Replaced, err = lastHead(store, slot, key)
	}
	if err != nil {
		return nil, 0, err
	}
	reply, _, err := OpenCollection(store, slot, head).Run(cmd, now, cost)
	if collection.IsFault(err) {
		return nil, Faulted, fmt.Errorf("%s in slot %d: %w", cmd.Spec.Name, slot, err)
	}
	return outcome(reply, err)
}

// outcome tells the refusals of a command from failures of the store.
func outcome(reply collection.Reply, err error) ([]byte, Verdict, error) {
	switch {
	case err == nil:
		return reply.Encode(), Applied, nil
	case errors.Is(err, collection.ErrWrongType):
		return nil, WrongType, nil
	case errors.Is(err, collection.ErrOverBudget):
		return nil, OverBudget, nil
	case errors.Is(err, collection.ErrUnindexed):
		return nil, Unindexed, nil
	case errors.Is(err, collection.ErrUnexpected):
		return nil, CondFailed, nil
	case collection.IsFault(err):
		return nil, Faulted, nil
	}
	return nil, 0, err
}

// entryBudgets is how many full budgets the commands of one entry may use before the others are Busy. That
// bounds the time to apply it, and the memory of its results. Steps that vote get LocksFull instead,
// which their coordinator knows.
const entryBudgets = 2

func (m *Machine) busy() bool { return exceedsEntry(m.spent) }

func exceedsEntry(c collection.Cost) bool {
	return c.Steps > entryBudgets*collection.MaxSteps || c.Returned+c.Changed > entryBudgets*2*collection.MaxBytes
}

// Faults returns why operations of the last entry were Faulted.
func (m *Machine) Faults() []error { return m.faults }

// usesCollections reports whether the operation or one of its leaves is a command on a collection.
func (o *Op) usesCollections() bool {
	isCommand := func(l Op) bool { return l.Kind == OpCollection }
	return o.Kind == OpCollection || o.Txn != nil && (slices.ContainsFunc(o.Txn.Then, isCommand) || slices.ContainsFunc(o.Txn.Else, isCommand))
}

// needsString reports whether the operation is refused on a collection.
func (o *Op) needsString() bool {
	return o.Previous || o.Kind == OpAdd || o.Kind == OpGet && o.Condition != AnyType
}

// command is leaf for an OpCollection. An error of the store stops the machine, which applyOps notices.
func (d *decision) command(op *Op, t *keyState, version uint64) (Leaf, Verdict) {
	d.recallPurge(t)
	reply, changed, err := d.run(op, t)
	if collection.IsFault(err) {
		d.m.faults = append(d.m.faults, fmt.Errorf("%s in slot %d: %w", collection.SpecOf(op.Value).Name, d.slotOf(op.Key), err))
	}
	encoded, verdict, err := outcome(reply, err)
	if verdict == Unindexed {
		d.awaitRanks()
	}
	if d.m.fail(err) != nil || verdict != Applied {
		return Leaf{}, verdict
	}
	if d.rules >= Rules5 && len(encoded) > collection.MaxPopBytes { // unlike that of a read, it is stored for retries
		return Leaf{}, OverBudget
	}
	switch {
	case !changed:
	case t.elements.Head().Type == collection.None:
		t.delete()
	default:
		t.exists, t.changed = true, ChangeCollection
		t.value = Value{Version: version, Expires: t.value.Expires, Collection: true, Data: t.elements.Head().Encode()}
	}
	return Leaf{Found: changed, Reply: encoded}, Applied
}

func (d *decision) run(op *Op, t *keyState) (reply collection.Reply, changed bool, err error) {
	cmd, err := collection.DecodeCommand(op.Value)
	if err != nil {
		return reply, false, err
	}
	cmd.Rules = collection.Rules(min(d.rules, Rules6))
	if d.rules >= Rules10 {
		cmd.RaftTerm = d.m.position.Term
	}
	if !t.exists && isNamespace(t.key) {
		if cmd.Replaced, err = d.predecessor(t); err != nil {
			return reply, false, err
		}
	}
	replaces := t.exists && cmd.Replaces()
	if replaces {
		cmd.Replaced = t.head
		t.delete()
	}
	switch {
	case t.isString():
		reply, err = collection.RunOnString(cmd)
		return reply, false, err
	case !t.exists:
		t.elements = collection.Open(collection.Head{}, nil)
	case t.elements == nil:
		t.elements = OpenCollection(d.b, d.slotOf(t.key), *t.head)
	}
	before := d.cost
	reply, changed, err = d.runInSlot(t, cmd)
	d.m.spent.Add(d.cost.Since(before))
	d.takes = d.takes || changed && cmd.Spec.Takes()
	return reply, changed || replaces, err
}

// runInSlot keeps the costs of the slots apart for a prepare. Each intent is applied alone, and must then do
// exactly what it did in the vote, because a committed transaction cannot fail.
func (d *decision) runInSlot(t *keyState, cmd *collection.Command) (collection.Reply, bool, error) {
	if !d.prepares {
		return t.elements.Run(cmd, d.now, &d.cost)
	}
	if d.slotCosts == nil {
		d.slotCosts = make(map[shardmap.Slot]collection.Cost)
	}
	slot := d.slotOf(t.key)
	others := d.cost.Since(d.slotCosts[slot])
	reply, changed, err := t.elements.RunPart(cmd, d.now, &d.cost, others)
	d.slotCosts[slot] = d.cost.Since(others)
	return reply, changed, err
}

// rewriteHead stores a step of a purge or of an index. The key keeps its version, but the shard takes one: a
// view may read the head on one replica, and the records on another that has reached the same shard version.
func (m *Machine) rewriteHead(b Batch, slot shardmap.Slot, t *keyState, c *collection.Collection) error {
	if _, err := m.nextVersion(); err != nil {
		return err
	}
	if err := m.writeRecords(b, slot, t.head.ID, c); err != nil {
		return err
	}
	t.value.Data = c.Head().Encode()
	return m.set(b, slot, t.key, &t.value)
}

// writeElements stores what a decision has done to the collections under a key. A new one gets the ID.
func (d *decision) writeElements(t *keyState, id collection.ID) error {
	slot := d.slotOf(t.key)
	head, err := t.value.Head()
	if err != nil {
		return err
	}
	if t.head != nil && t.head.ID != head.ID {
		if err := d.m.discardElements(d.b, slot, t.key, t.head); err != nil {
			return err
		}
	}
	if !t.value.Collection || t.elements == nil || head.Inline() {
		return nil
	}
	isNew := head.ID == collection.ID{}
	if isNew {
		head.ID = id
		t.value.Data = head.Encode()
	}
	if isNew || t.adopted {
		if err := d.b.Set(collectionKey(slot, kindOwner, head.ID), t.key); err != nil {
			return err
		}
	}
	if err := d.notePurge(t, head); err != nil {
		return err
	}
	return d.m.writeRecords(d.b, slot, head.ID, t.elements)
}

func (m *Machine) writeRecords(w Batch, slot shardmap.Slot, id collection.ID, c *collection.Collection) (err error) {
	for from, to := range c.Dropped() {
		records := elementsOf(w, slot, id)
		if err := deleteRange(w, records.key(from), records.key(to)); err != nil {
			return err
		}
	}
	for rec := range c.Written() {
		if m.key = append(append(appendHeader(m.key[:0], slot, kindElement), id[:]...), rec.Key...); rec.Deleted {
			err = w.Delete(m.key)
		} else {
			err = w.Set(m.key, rec.Value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
