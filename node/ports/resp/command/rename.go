package command

import (
	"bytes"
	"cmp"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// rename returns RENAME or RENAMENX. Within a slot, the shard runs it without a view, so it cannot lose a race.
func rename(onlyNew bool) compiler {
	spec := collection.RenameTo
	if onlyNew {
		spec = collection.RenameToNew
	}
	return func(env *Env, args [][]byte) Plan {
		from, to := args[1], args[2]
		if !renamesInPlace(from, to) {
			return apply(func(v *View) protocol.Value { return protocol.FromCollection(v.rename(spec, from, to)) })
		}
		return single(transaction(&kvv1.Txn{Then: renameLeaves(spec, from, to)}), renameReply)
	}
}

func renamesInPlace(from, to []byte) bool {
	return OneSlot([][]byte{from, to})
}

func renameLeaves(spec *collection.Spec, from, to []byte) []*kvv1.Leaf {
	return []*kvv1.Leaf{
		leafOf(OnCollection(from, &collection.Command{Spec: collection.RenameFrom})),
		leafOf(OnCollection(to, &collection.Command{Spec: spec})),
	}
}

func renameReply(a *kvv1.Answer) protocol.Value {
	return CollectionReply(&kvv1.Answer{Value: a.Leaves[1].Value})
}

func isRename(txn *kvv1.Txn) bool {
	leaves := txn.GetThen()
	return len(leaves) == 2 && leaves[0].Kind == kindCollection && collection.SpecOf(leaves[0].Value) == collection.RenameFrom
}

// doRename answers the transaction of a rename as a shard would.
func (v *View) doRename(txn *kvv1.Txn) *kvv1.Answer {
	from, to := txn.Then[0], txn.Then[1]
	reply := v.rename(collection.SpecOf(to.Value), from.Key, to.Key)
	return &kvv1.Answer{Leaves: []*kvv1.LeafAnswer{{}, {Value: reply.Encode()}}}
}

func (v *View) rename(spec *collection.Spec, from, to []byte) collection.Reply {
	source := v.peek(from)
	if v.byKey[string(from)].incomplete() {
		v.read(from) // the refusal holds only for this version
		return collection.Reply{Kind: collection.KindError, Text: errIncomplete.Text}
	}
	reply, moves := spec.DecideRename(source.exists, spec == collection.RenameToNew && v.peek(to).exists)
	switch {
	case !moves || bytes.Equal(from, to):
	case !source.isString() && renamesInPlace(from, to):
		v.moveCollection(v.byKey[string(from)], v.byKey[string(to)])
	default:
		v.copyTo(to, from)
		v.write(from, item{})
	}
	return reply
}

// moveCollection renames a collection without depending on its version. The cache moves along, and continues
// to fetch from the key under which the collection is stored.
func (v *View) moveCollection(from, to *entry) {
	if err := v.open(from); err != nil {
		v.Abort(Failure(err))
		return
	}
	leaves := renameLeaves(collection.RenameTo, from.key, to.key)
	v.journal.flush(to) // nothing may come between the two leaves
	v.record(from, leaves[0], true)
	v.record(to, leaves[1], true)
	to.item, to.elements, to.cache = from.item, from.elements, from.cache
	to.origin, to.written, to.ephemeral = from.stored(), from.written, false
	from.item, from.elements, from.cache, from.written = item{}, nil, nil, true
}

// incomplete reports whether the key holds a collection that a restore or an import has not finished.
func (e *entry) incomplete() bool {
	switch {
	case e.kind == collection.None:
		return false
	case e.elements != nil:
		return e.elements.Head().Incomplete
	}
	head, err := collection.DecodeHead(e.value)
	return err == nil && head.Incomplete
}

// stored returns the entry of the key on whose stored value this one depends, unless it is written.
func (e *entry) stored() *entry { return cmp.Or(e.origin, e) }
