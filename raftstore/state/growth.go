package state

import (
	"encoding/binary"
	"iter"

	"github.com/ringfort/ringfort/internal/collection"
)

// This file measures what an operation does to the size of the data, so that a leader that is low on
// disk space can admit it by its effect (docs/design/overload.md).

// takeAllowance is how much an operation may add when it takes a job from a queue. Libraries then store
// a lock, an event and some timestamps. It is part of the log format.
const takeAllowance = 4 << 10

// Growth is the effect of an operation on the size of the data.
type Growth struct {
	// Bytes is what it adds, less what it is known to remove.
	Bytes int64
	// Takes says that it removes an existing key or element, other than by trimming a collection.
	Takes bool
}

// Add adds the growth of another part of the same transaction.
func (g *Growth) Add(other Growth) {
	g.Bytes += other.Bytes
	g.Takes = g.Takes || other.Takes
}

// Fits reports whether the operation may be applied while disk space is low.
func (g Growth) Fits() bool { return g.Bytes <= 0 || g.Takes && g.Bytes <= takeAllowance }

func (g Growth) appendTo(dst []byte) []byte {
	var takes byte
	setFlag(&takes, 1, g.Takes)
	return append(binary.AppendVarint(dst, g.Bytes), takes)
}

func (c *cursor) growth() Growth { return Growth{Bytes: int64(c.near(0)), Takes: c.limited(1) == 1} }

// dataSize is the size of the key and its string. A value that the operation does not read counts as
// empty, so a refusal does not reveal its size to a user who may only write.
func (t *keyState) dataSize() int {
	switch {
	case !t.exists:
		return 0
	case t.value.Collection:
		return len(t.key)
	}
	return len(t.key) + len(t.value.Data)
}

// growth measures the changes that the decision holds in memory. An error of the store stops the
// machine, which applyOps notices.
func (d *decision) growth() Growth {
	g := Growth{Takes: d.takes}
	for i := range d.keys {
		t := &d.keys[i]
		if t.changed == 0 && !t.dirty {
			continue
		}
		elements, err := d.elementGrowth(t)
		if d.m.fail(err) != nil {
			break
		}
		g.Takes = g.Takes || t.version != 0 && !t.exists
		g.Bytes += int64(t.dataSize() - t.size + elements)
	}
	return g
}

func (d *decision) elementGrowth(t *keyState) (bytes int, err error) {
	head, err := t.value.Head()
	if err != nil {
		return 0, err
	}
	if t.value.Collection && t.elements != nil {
		if bytes, err = t.elements.Growth(&d.m.spent); err != nil {
			return 0, err
		}
	}
	bytes += head.SizeAsRecords()
	if t.head != nil && t.head.Inline() {
		return bytes - t.head.SizeAsRecords(), nil
	}
	discarded := t.head != nil && t.head.ID != head.ID
	if !discarded || d.m.busy() {
		return bytes, nil
	}
	removed, err := OpenCollection(d.b, d.slotOf(t.key), *t.head).LeastSize(&d.m.spent)
	return bytes - removed, err
}

// MayFit reports whether an operation that adds data is worth measuring: it also removes something, or it
// only replaces strings that it requires to exist. Other writes are refused before they reach the log.
func (o *Op) MayFit() bool {
	if o.Prepaid {
		return true
	}
	if o.Kind == OpCollection {
		return collection.MayRemove(o.Value) || o.OnMetadata() // consumers must be able to join a stream
	}
	if o.Txn == nil {
		return o.Kind == OpPut && (o.Condition == IfPresent || o.Condition == IfVersion || o.Condition == IfOwned)
	}
	var existing map[string]bool
	for i := range o.Txn.Compares {
		c := &o.Txn.Compares[i]
		if c.Kind == ComparePresent || c.Kind == CompareValueEqual || c.Kind == CompareVersionEqual && c.Version != 0 {
			if existing == nil {
				existing = make(map[string]bool)
			}
			existing[string(c.Key)] = true
		}
	}
	onlyReplaces := true
	for leaf := range o.Leaves() {
		switch {
		case leaf.Kind == OpDelete, leaf.Kind == OpCollection && collection.MayRemove(leaf.Value):
			return true
		case leaf.OnlyReads(), leaf.Kind == OpExpire:
		case leaf.Kind == OpCollection, !existing[string(leaf.Key)]:
			onlyReplaces = false
		}
	}
	return onlyReplaces
}

// OnMetadata reports whether the operation is a command on the groups or counters of a stream.
func (o *Op) OnMetadata() bool {
	spec := o.spec()
	return spec != nil && spec.OnMetadata()
}

// Continues reports whether the operation is a step of a transaction that its home shard has admitted.
func (o *Op) Continues() bool { return o.Step != nil && !o.Step.begins() }

// Leaves yields the operations in both branches of a transaction, or else the operation itself.
func (o *Op) Leaves() iter.Seq[*Op] {
	return func(yield func(*Op) bool) {
		if o.Txn == nil {
			yield(o)
			return
		}
		for _, leaves := range [...][]Op{o.Txn.Then, o.Txn.Else} {
			for i := range leaves {
				if !yield(&leaves[i]) {
					return
				}
			}
		}
	}
}

// OnlyReads reports whether a leaf can never change its key.
func (o *Op) OnlyReads() bool {
	return o.Kind == OpGet || o.Kind == OpCollection && collection.FlagsOf(o.Value)&(collection.Adds|collection.Removes) == 0
}
