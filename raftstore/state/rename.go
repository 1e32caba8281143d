package state

import (
	"bytes"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file renames a key within its slot. A collection keeps its ID, so only its head and its owner record
// are written.

// spec returns nil unless the operation is a command on a collection.
func (o *Op) spec() *collection.Spec {
	if o.Kind != OpCollection {
		return nil
	}
	return collection.SpecOf(o.Value)
}

var errUnpairedRename = kverr.New(kverr.Invalid, "the two operations of a rename must be adjacent, and have the same slot and version")

// validateRenames makes sure that dividing a branch by slot or version separates no pair.
func validateRenames(leaves []Op) error {
	var source *Op
	for i := range leaves {
		leaf, spec := &leaves[i], leaves[i].spec()
		if spec.EndsRename() != (source != nil) || source != nil && !leaf.staysWith(source) {
			return errUnpairedRename
		}
		source = nil
		if spec == collection.RenameFrom {
			source = leaf
		}
	}
	if source != nil {
		return errUnpairedRename
	}
	return nil
}

func (o *Op) staysWith(previous *Op) bool {
	return !o.NewVersion && o.Section == previous.Section && shardmap.SlotOf(o.Key) == shardmap.SlotOf(previous.Key)
}

// rename is leaf for the two commands of a rename. It returns false for any other command.
func (d *decision) rename(op *Op, t *keyState, version uint64) (Leaf, bool) {
	spec, source := op.spec(), d.renaming
	d.renaming = nil
	if spec == collection.RenameFrom {
		d.renaming = t
		return Leaf{}, true
	}
	if source == nil {
		return Leaf{}, false
	}
	reply, moves := spec.DecideRename(source.exists, t.exists)
	moves = moves && source != t
	if moves {
		d.move(source, t, version)
	}
	return Leaf{Found: moves, Reply: reply.Encode()}, true
}

func (d *decision) move(from, to *keyState, version uint64) {
	to.exists, to.value, to.changed = true, from.value, ChangePut
	to.value.Version, to.value.DataVersion, to.value.Ephemeral = version, 0, false
	if from.value.Collection {
		to.changed, to.elements, to.origin, to.adopted = ChangeCollection, from.elements, from.origin, true
		if to.elements == nil {
			to.elements = OpenCollection(d.b, d.slotOf(from.key), *from.head)
		}
		if to.origin == nil {
			to.origin = from.key
		}
		// A key discards its stored collection unless it still holds it at the end. The source takes over
		// that duty for what the destination had.
		from.head, to.head = to.head, from.head
		from.elements = nil
	}
	from.delete()
}

// takePatch returns the value of the current version's ChangeCollection.
func (t *keyState) takePatch() []byte {
	patch, origin := t.elements.TakePatch(), t.origin
	if origin == nil || patch.Replace || bytes.Equal(origin, t.key) {
		return patch.Encode()
	}
	return collection.WithRename(origin, patch.Encode())
}

// currentKey returns the key that owns a collection now. That in a marker or a proposal may precede a rename.
func currentKey(store Records, slot shardmap.Slot, id collection.ID, earlier []byte) ([]byte, error) {
	key, found, err := store.Get(collectionKey(slot, kindOwner, id))
	if !found {
		return earlier, err
	}
	return bytes.Clone(key), err
}
