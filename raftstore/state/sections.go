package state

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/shardmap"
)

// This file divides a branch into sections, which commit together but appear in the history as consecutive
// transactions (docs/design/ports.md). A client marks where each begins. A shard or an intent has only some of the leaves,
// so in the steps of two-phase commit each leaf has the number of its section instead.

// sectionAfter returns the section of a leaf, given that of the one before it.
func (o *Op) sectionAfter(previous int) int {
	if o.NewVersion {
		return previous + 1
	}
	return max(previous, int(o.Section))
}

// NumberSections returns the leaves of a branch as steps carry them. It does not change its argument.
func NumberSections(leaves []Op) []Op {
	if !slices.ContainsFunc(leaves, func(l Op) bool { return l.NewVersion }) {
		return leaves
	}
	numbered, section := slices.Clone(leaves), 0
	for i := range numbered {
		section = leaves[i].sectionAfter(section)
		numbered[i].NewVersion, numbered[i].Section = false, uint32(section)
	}
	return numbered
}

func (o *Op) validateSections() error {
	valid := !o.NewVersion && o.Section == 0
	if o.Txn != nil {
		takesNumbers := o.Step != nil && o.Step.Kind != StepDelegate && o.Step.Kind != StepDecide
		for leaf := range o.Leaves() {
			valid = valid && (!leaf.NewVersion || o.Kind == OpTxn) && (leaf.Section == 0 || takesNumbers) && leaf.Section <= MaxTxnOps
		}
	}
	if !valid {
		return kverr.New(kverr.Invalid, "only an operation of a transaction can start a new version")
	}
	return nil
}

// sectionWalk gives the leaves of a branch their versions, one after another.
type sectionWalk struct {
	leaves  []Op
	base    uint64 // the version of section 0, or Unresolved for all sections
	section int
	first   int // the first leaf of that section
}

// enter returns the version of leaf i. If that begins a section, the decision ends the previous one.
func (w *sectionWalk) enter(d *decision, i int) uint64 {
	if next := w.leaves[i].sectionAfter(w.section); next != w.section {
		d.endVersion(w.leaves[w.first:i], w.version())
		w.section, w.first = next, i
	}
	return w.version()
}

func (w *sectionWalk) version() uint64 {
	if w.base == Unresolved {
		return Unresolved
	}
	return w.base + uint64(w.section)
}

// takeVersionsUpTo takes the versions of further sections, after nextVersion has returned that of the first.
func (m *Machine) takeVersionsUpTo(last uint64) (err error) {
	for err == nil && m.position.LastVersion < last {
		_, err = m.nextVersion()
	}
	return err
}

// TxnMark ties together the changes of a section that wrote more than one slot.
type TxnMark struct {
	Attempt AttemptID // varied by the number of the section
	Slots   int       // how many it wrote, in all shards
}

// markSections puts the changes of a transaction into the order of their versions, and marks them. slots
// counts what each section wrote. Each has its own ID, because watchers and restores take a transaction for
// complete once they have seen its ID in that many slots (TX12).
func markSections(changes []Change, attempt AttemptID, base uint64, slots []int) {
	if len(slots) > 1 {
		slices.SortStableFunc(changes, func(a, b Change) int { return cmp.Compare(a.Version, b.Version) })
	}
	var mark *TxnMark
	for i := range changes {
		section := changes[i].Version - base
		if slots[section] <= 1 {
			continue
		}
		if i == 0 || changes[i-1].Version != changes[i].Version {
			mark = &TxnMark{attempt.ofSection(section), slots[section]}
		}
		changes[i].Txn = mark
	}
}

func (id AttemptID) ofSection(section uint64) AttemptID {
	binary.BigEndian.PutUint64(id[8:], binary.BigEndian.Uint64(id[8:])+section)
	return id
}

// markWhole is markSections for all changes of a transaction, which follow those of the keys that it expired.
func markWhole(changes []Change, attempt AttemptID) {
	first := slices.IndexFunc(changes, func(c Change) bool { return c.Kind != ChangeExpire })
	if first < 0 {
		return
	}
	changes = changes[first:]
	base := changes[0].Version
	var counter SlotCounter
	for i := range changes {
		counter.Add(int(changes[i].Version-base), shardmap.SlotOf(changes[i].Key))
	}
	markSections(changes, attempt, base, counter.BySection())
}

// SlotCounter counts the distinct slots that each section writes. The zero value is empty.
type SlotCounter struct {
	counts []int
	latest map[shardmap.Slot]int // the last section that wrote the slot
}

// Add counts a write. Sections must come in ascending order.
func (c *SlotCounter) Add(section int, slot shardmap.Slot) {
	if c.latest == nil {
		c.latest = make(map[shardmap.Slot]int)
	}
	c.Extend(section)
	if latest, seen := c.latest[slot]; !seen || latest != section {
		c.counts[section]++
		c.latest[slot] = section
	}
}

// Extend includes the sections up to this one, even if they write nothing.
func (c *SlotCounter) Extend(section int) {
	for len(c.counts) <= section {
		c.counts = append(c.counts, 0)
	}
}

// Has reports whether any section writes the slot.
func (c *SlotCounter) Has(slot shardmap.Slot) bool {
	_, seen := c.latest[slot]
	return seen
}

// BySection returns the counts.
func (c *SlotCounter) BySection() []int { return c.counts }
