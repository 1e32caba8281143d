package state

import (
	"fmt"

	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/shardmap"
)

// This file builds the rank index of a collection that was written under Rules4 (docs/design/collections.md).

// AwaitedRanks returns the keys for which commands of the last entry were Unindexed. They alias the entry.
func (m *Machine) AwaitedRanks() [][]byte { return m.unranked }

// awaitRanks notes all keys of the operation that lack their index. The command that needs one may know its
// collection under a new name, which is not stored yet.
func (d *decision) awaitRanks() {
	for i := range d.keys {
		if t := &d.keys[i]; t.unranked {
			d.m.unranked = append(d.m.unranked, t.key)
		}
	}
}

// buildRanks applies an OpBuildRanks. The key keeps its version, so watches and comparisons notice nothing.
// It does wait for locks, because the index changes what the commands of an intent cost.
func (m *Machine) buildRanks(b Batch, slot shardmap.Slot, op *Op) (Result, error) {
	d, t := m.newDecision(b, slot), keyState{key: op.Key}
	if err := d.look(&t); err != nil || t.head == nil || !t.head.NeedsIndex() {
		return Result{Verdict: Applied}, err
	}
	c := OpenCollection(b, slot, *t.head)
	cost, err := c.BuildIndex()
	m.spent.Add(cost)
	switch {
	case collection.IsFault(err):
		m.faults = append(m.faults, fmt.Errorf("building a rank index in slot %d: %w", slot, err))
		return Result{Verdict: Faulted}, nil
	case err != nil:
		return Result{}, err
	}
	return Result{Verdict: Applied}, m.rewriteHead(b, slot, &t, c)
}
