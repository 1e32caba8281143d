package command

import (
	"bytes"
	"context"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

// This file lets commands that are not one transaction share a view.

// Need is what a view must know about the keys of a plan. Each includes those before it.
type Need uint8

// The needs.
const (
	NeedsNothing  Need = iota // the keys are only overwritten
	NeedsMetadata             // what Probe returns
	NeedsValue
)

// Need returns what the plan depends on.
func (p *Plan) Need() (need Need) {
	if p.Apply != nil {
		return NeedsValue
	}
	for _, op := range p.Ops {
		if op.Condition != kvv1.Condition_CONDITION_NONE || op.KeysOnly || len(op.Txn.GetCompares()) > 0 {
			need = max(need, NeedsMetadata)
		}
		for _, l := range op.Txn.GetThen() {
			need = max(need, needOf(l))
		}
		if op.Txn == nil && !op.KeysOnly {
			need = max(need, needOf(leafOf(op)))
		}
	}
	return need
}

func needOf(l *kvv1.Leaf) Need {
	switch {
	case l.Kind != kindPut && l.Kind != kindDelete || l.WantPrevious:
		return NeedsValue
	case l.IfPresent || l.Expiry == kvv1.Expiry_EXPIRY_KEEP || l.Expiry == kvv1.Expiry_EXPIRY_AT: // the last needs shard time
		return NeedsMetadata
	}
	return NeedsNothing
}

// savedEntry is an entry as it was before a step.
type savedEntry struct {
	at  *entry
	was entry
}

// Try calls steps, which uses Step. If that aborts the view, Try restores the view and returns false. Scripts
// and other commands that compute are aborted when ctx ends.
func (v *View) Try(ctx context.Context, steps func()) bool {
	v.ctx, v.undo = ctx, v.undo[:0]
	journal, work := v.journal, v.work
	if steps(); !v.aborted.IsError() {
		return true
	}
	for _, saved := range slices.Backward(v.undo) {
		*saved.at = saved.was
	}
	v.aborted, v.journal, v.work = protocol.Null, journal, work
	return false
}

// Step runs a plan on its keys, and also returns how many of them existed before.
func (v *View) Step(p *Plan, keys [][]byte) (reply protocol.Value, found int) {
	if p.Apply != nil && v.ctx.Err() != nil {
		v.Abort(Stopped(v.ctx.Err()))
	}
	first, firstLeaf := len(v.undo), len(v.journal.leaves)
	v.clock = nil
	v.steps++
	v.kept++ // the saved entries refer to the values
	for _, key := range keys {
		e := v.enter(key)
		if e.exists {
			found++
		}
		if v.clock == nil || bytes.Compare(key, v.clock.key) < 0 { // as on a view of its own
			v.clock = e
		}
	}
	ctx := v.ctx
	reply = v.Run(p)
	v.ctx = ctx // a transaction has set its own
	v.endStep(v.undo[first:], firstLeaf)
	return reply, found
}

// enter makes a key part of the current step.
func (v *View) enter(key []byte) *entry {
	e := v.byKey[string(key)]
	e.step = v.steps
	if v.undo = append(v.undo, savedEntry{e, *e}); e.elements != nil {
		e.elements = e.elements.Clone()
	}
	return e
}
