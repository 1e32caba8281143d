package command

import (
	"errors"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/shardmap"
)

// This file runs commands on the collections of a view. The commit repeats each command and requires the
// same reply, so changes to other parts of a collection are no conflict (docs/design/scripts.md).

// OnCollection reports whether the plan is a single command on one collection.
func (p *Plan) OnCollection() bool { return len(p.Ops) == 1 && kvop.IsCommand(p.Ops[0]) }

// RunUnchecked is Run for a caller that only looks at whether the reply is an error. A push then does not
// depend on the length of its list, for example.
func (v *View) RunUnchecked(p *Plan) protocol.Value {
	v.unchecked = p.OnCollection()
	defer func() { v.unchecked = false }()
	return v.Run(p)
}

// CollectionKeys returns the keys on which commands on collections have run.
func (v *View) CollectionKeys() (keys [][]byte) {
	for _, e := range v.entries {
		if e.elements != nil {
			keys = append(keys, e.key)
		}
	}
	return keys
}

func (it item) isString() bool { return it.exists && it.kind == collection.None }

func (e *entry) describe() *kvv1.Collection {
	if !e.exists {
		return nil
	}
	if e.elements == nil {
		return e.answer.Collection
	}
	return &kvv1.Collection{Type: kvv1.CollectionType(e.kind), Elements: uint64(e.elements.Head().Count)}
}

// peek is read for a caller that uses only the type of a collection, and not its TTL.
func (v *View) peek(key []byte) item {
	e := v.byKey[string(key)]
	if e.stored().read || e.written || e.kind == collection.None && e.elements == nil {
		return v.read(key)
	}
	v.record(e, leafOf(OnCollection(key, collection.RequireType(e.kind))), false)
	return e.item
}

// record adds a leaf to the commit, after the earlier writes of its key.
func (v *View) record(e *entry, l *kvv1.Leaf, changes bool) {
	if size := txnsize.Of(1, len(l.Value)); v.spend(size) && v.Reserve(size) {
		v.journal.flush(e)
		v.journal.leaves = append(v.journal.leaves, l)
		v.journal.changed, e.pending = v.journal.changed || changes, e.pending || changes
	}
}

func (v *View) expireCollection(key []byte, to expiry) {
	e := v.byKey[string(key)]
	v.record(e, leafOf(to.change(key)), true)
	e.expiry = to
}

func (v *View) doCommand(op *kvv1.Operation) *kvv1.Answer {
	cmd, err := collection.DecodeCommand(op.Value)
	if err != nil {
		v.Abort(TooLarge("the command has too many arguments; nothing was written"))
	}
	return &kvv1.Answer{Value: v.command(op.Key, cmd, !v.unchecked).Encode()}
}

// call runs a command of package collection, and makes the commit depend on its reply.
func (v *View) call(name string, key []byte, args ...[]byte) protocol.Value {
	return protocol.FromCollection(v.command(key, collection.NewCommand(name, args...), true))
}

// send is call for a command whose reply matters only if it is an error.
func (v *View) send(name string, key []byte, args ...[]byte) protocol.Value {
	return protocol.FromCollection(v.command(key, collection.NewCommand(name, args...), false))
}

// command returns an error reply for every failure. Those that Redis does not have also abort the view.
func (v *View) command(key []byte, cmd *collection.Command, checked bool) collection.Reply {
	if !v.aborted.IsError() && cmd.Spec.Flags&collection.Removes != 0 && v.source.AdmitsRemoval != nil && !v.source.AdmitsRemoval() {
		v.Abort(errNotShared)
	}
	if !v.aborted.IsError() {
		switch reply, err := v.runCommand(v.byKey[string(key)], cmd, checked); {
		case err == nil:
			return reply
		case errors.Is(err, collection.ErrWrongType):
			v.peek(key)
			if e := v.byKey[string(key)]; !e.isString() && e.elements != nil && e.elements.Head().Incomplete {
				return collection.Reply{Kind: collection.KindError, Text: errIncomplete.Text}
			}
			return collection.Reply{Kind: collection.KindError, Text: ErrWrongType.Text}
		case errors.Is(err, collection.ErrInconsistent) && v.torn:
			v.stale = true
			v.Abort(errStale)
		case errors.Is(err, collection.ErrOverBudget):
			v.Abort(TooLarge("%v; nothing was written", err))
		default:
			v.Abort(Failure(err))
		}
	}
	return collection.Reply{Kind: collection.KindError, Text: v.aborted.Text}
}

func (v *View) runCommand(e *entry, cmd *collection.Command, checked bool) (collection.Reply, error) {
	cmd.Rules = collection.NewestRules
	if e.isString() {
		v.read(e.key)
		return collection.RunOnString(cmd)
	}
	if err := v.open(e); err != nil {
		return collection.Reply{}, err
	}
	if cmd.Spec.Type == collection.Stream {
		cmd.Time = e.now
	}
	before, count := v.journal.cost, e.elements.Head().Count
	reserved := 0
	if v.source.Memory != nil {
		cmd.Reserve = func(bytes int) error {
			reserved += elementCopies * bytes
			return v.source.Memory.Reserve(elementCopies * bytes)
		}
	}
	reply, changed, err := v.evaluate(e, cmd)
	if err != nil {
		return reply, err
	}
	e.elements.TakePatch() // the shard makes its own
	retained := retainedBy(cmd.Spec, v.journal.cost.Since(before), count-e.elements.Head().Count)
	v.Reserve(max(0, retained-reserved))
	if cmd.Expect = collection.AnySuccess; checked || reply.Kind == collection.KindError {
		cmd.Expect = reply.Digest()
	}
	v.record(e, leafOf(OnCollection(e.key, cmd)), changed)
	if e.exists, e.kind = true, e.elements.Head().Type; e.kind == collection.None {
		e.item = item{}
	}
	return reply, nil
}

// evaluate computes the reply to a command. While the view has no changes, the shard's answer is as good.
func (v *View) evaluate(e *entry, cmd *collection.Command) (reply collection.Reply, changed bool, err error) {
	isQuery := !cmd.Spec.Writes() && !v.journal.changed
	if isQuery {
		if a := v.source.Answered.take(e.key, cmd); a != nil {
			v.journal.cost.Returned += len(a.Value)
			reply, err = v.replyIn(a)
			return reply, false, err
		}
	}
	if e.cache != nil {
		e.cache.Prepare(cmd)
	}
	reply, changed, err = v.runInSlot(e, cmd)
	if isQuery && v.torn && errors.Is(err, collection.ErrInconsistent) {
		reply, err = v.queryShard(e, cmd)
	}
	if errors.Is(err, collection.ErrUnindexed) {
		reply, err = v.withoutIndex(e, cmd, isQuery)
	}
	return reply, changed, err
}

// runInSlot keeps the costs of the slots apart, as the shards will. How a trim works depends on them, and so
// do the replies of later scans (CO6).
func (v *View) runInSlot(e *entry, cmd *collection.Command) (collection.Reply, bool, error) {
	j, slot := &v.journal, shardmap.SlotOf(e.key)
	if j.slotCosts == nil {
		j.slotCosts = make(map[shardmap.Slot]collection.Cost)
	}
	others := j.cost.Since(j.slotCosts[slot])
	reply, changed, err := e.elements.RunPart(cmd, e.now, &j.cost, others)
	j.slotCosts[slot] = j.cost.Since(others)
	return reply, changed, err
}

// elementCopies converts the bytes that a budget counts to memory.
const elementCopies = 2

// removalBytes bounds the tombstones and index pages that a view keeps for one removed element.
const removalBytes = 64 << 10

// retainedBy estimates the memory that a command leaves in a view. The budget counts a removed member of a
// sorted set as changed, but only a reply keeps all of it.
func retainedBy(spec *collection.Spec, cost collection.Cost, removed int64) int {
	if spec.Type == collection.SortedSet && spec.Flags&collection.Removes != 0 {
		most := int(removed+1) * removalBytes
		cost.Changed = min(cost.Changed, most)
		if spec.Flags&collection.Pops == 0 {
			cost.Returned = min(cost.Returned, most)
		}
	}
	return elementCopies * (cost.Returned + cost.Changed)
}

// copyTo gives a key the content and TTL of another. A collection that exceeds the budget aborts the view.
func (v *View) copyTo(to, from []byte) {
	source := v.read(from)
	if source.kind == collection.None {
		v.write(to, source)
		return
	}
	v.write(to, item{})
	for cursor, more := []byte(nil), true; more; more = len(cursor) > 0 {
		page, next, err := collection.PageOf(v.command(from, collection.PageCommand(cursor), false))
		if err != nil {
			v.Abort(Failure(err))
			return
		}
		v.command(to, page.Command(), false)
		cursor = next
	}
	if source.expiry != (expiry{}) {
		v.expireCollection(to, source.expiry)
	}
}

// onStrings is apply for a command that refuses collections in some of its keys.
func onStrings(keys [][]byte, body func(*View) protocol.Value) Plan {
	return apply(func(v *View) protocol.Value {
		for _, key := range keys {
			if v.peek(key).kind != collection.None {
				return ErrWrongType
			}
		}
		return body(v)
	})
}
