package state

import "slices"

// This file spares a step its reads if its result is the same whatever its keys hold. As after a plain
// put, package cleanup removes the deadlines and elements that they had.

func (d *decision) isBlind(op *Op) bool {
	t := op.Txn
	if op.Step == nil || d.rules < Rules5 || op.Measured || len(t.Compares) > 0 || anyReads(t.Then) || anyReads(t.Else) {
		return false
	}
	return d.prepares || !slices.ContainsFunc(t.Then, freesSpace)
}

// freesSpace reports whether a leaf without an intent is worth its read. A delete then frees a collection
// at once, and a put with a TTL removes the previous deadline, which an audit would otherwise have to find.
func freesSpace(leaf Op) bool { return leaf.Kind == OpDelete || leaf.Expiry != NoExpiry }

func anyReads(leaves []Op) bool {
	return slices.ContainsFunc(leaves, func(leaf Op) bool { return leaf.reads() })
}

// startBlind is start, but reads only the keys that may be due (EV1).
func (d *decision) startBlind(op *Op) (version uint64, err error) {
	d.note(op)
	for i := range d.keys {
		key := d.keys[i].key
		if err := d.m.expireIfDue(d.b, d.slotOf(key), key); err != nil {
			return 0, err
		}
	}
	return d.m.nextVersion()
}
