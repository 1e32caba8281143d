package engine

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/shardmap"
)

// notRead stands for a key that is only overwritten. No command uses its time, which merely spares the view
// an estimate. It is never modified.
var notRead = &kvv1.Answer{ShardTimeUs: 1}

// load reads what the jobs need, and declines those that use a shard which has refused a read.
func (g *group) load() {
	var (
		uses, shardOf = g.listUses(), g.jobs[0].shardOf
		ops           = make([]*kvv1.Operation, 0, len(uses))
		positions     = make([]int, 0, len(uses))
		shard         shardmap.Record
	)
	g.uses, g.keys = uses, make([][]byte, len(uses))
	for i, u := range uses {
		if g.keys[i] = u.key; !shard.Arc.Contains(u.slot) { // GC4
			shard, _ = g.jobs[0].shardMap.Lookup(u.slot)
			u.need = max(u.need, command.NeedsMetadata)
		}
		if u.need != command.NeedsNothing {
			op := command.Load(u.key)
			op.KeysOnly = u.need != command.NeedsValue
			ops, positions = append(ops, op), append(positions, i)
		}
	}
	g.answers = slices.Repeat([]*kvv1.Answer{notRead}, len(g.keys))
	failed := make(map[shardmap.ShardID]bool)
	for i, a := range g.read(ops) {
		if g.answers[positions[i]] = a; a.Error != nil {
			failed[shardOf(ops[i].Key)] = true
		}
	}
	if len(failed) > 0 {
		g.declineIf(func(j *Job) bool { return j.firstWith(func(key []byte) bool { return failed[shardOf(key)] }) >= 0 })
	}
}

// admits reports whether a script of a job may use keys that it has not declared (GC3). If the view has one
// already, it must have its value.
func (g *group) admits(j *Job, keys [][]byte) bool {
	for _, key := range keys {
		i, found := slices.BinarySearchFunc(g.uses, shardmap.SlotOf(key), func(u use, slot shardmap.Slot) int {
			return cmp.Or(cmp.Compare(u.slot, slot), bytes.Compare(u.key, key))
		})
		if found && (g.uses[i].need != command.NeedsValue || g.answers[i].Error != nil) || g.stalled.hasAny(j.shardOf(key)) {
			return false
		}
		inScope := slices.Contains(j.shards, j.shardOf(key)) || j.scope.family != "" && g.claim(j) // GC6
		if !inScope {
			return false
		}
	}
	return g.executor.Permits(j.ctx, keys, j.writes)
}

func (g *group) prefetch(view *command.View) {
	var ops []*kvv1.Operation
	for _, j := range g.jobs {
		for _, c := range j.commands {
			if c.Plan.OnCollection() {
				ops = append(ops, c.Plan.Ops...)
			}
		}
	}
	view.Prefetch(ops)
}

// use is what the commands of a group need of a key.
type use struct {
	key  []byte
	slot shardmap.Slot
	need command.Need
}

// listUses lists each key once, in the order in which shards store them, since that makes them cheaper to apply.
func (g *group) listUses() []use {
	parts := 0
	for _, j := range g.jobs {
		parts += j.parts
	}
	all := make([]use, 0, parts)
	for _, j := range g.jobs {
		for _, c := range j.commands {
			need := c.Plan.Need()
			for _, key := range c.Keys {
				all = append(all, use{key, shardmap.SlotOf(key), need})
			}
		}
	}
	slices.SortFunc(all, func(a, b use) int {
		if a.slot != b.slot {
			return cmp.Compare(a.slot, b.slot)
		}
		return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(b.need, a.need)) // the greatest need remains
	})
	return slices.CompactFunc(all, func(a, b use) bool { return bytes.Equal(a.key, b.key) })
}

// read notes the shards for which it has waited in vain.
func (g *group) read(ops []*kvv1.Operation) []*kvv1.Answer {
	ctx, cancel := context.WithTimeout(g.ctx, groupTimeout)
	defer cancel()
	began := time.Now()
	answers := g.executor.Do(ctx, ops, executor.Mode{Memory: g.memory})
	if time.Since(began) > groupTimeout/2 { // the executor gives up somewhat before its deadline
		for i, a := range answers {
			switch {
			case a.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_OVERLOADED:
				g.locked.add(g.jobs[0].shardOf(ops[i].Key))
			case a.Error != nil:
				g.stalled.add(g.jobs[0].shardOf(ops[i].Key))
			}
		}
	}
	return answers
}

// confirmReads takes the place of the commit if nothing was written. Keys that are unchanged in a second
// round all had their values between the rounds. A job keeps its results up to the first other key.
func (g *group) confirmReads(view *command.View) {
	g.declineIf(func(*Job) bool { return view.Torn() })
	if len(g.jobs) == 0 {
		return
	}
	keys, answers := view.Loaded()
	var (
		probes = make([]*kvv1.Operation, 0, len(keys))
		first  = make([]*kvv1.Answer, 0, len(keys))
	)
	for i, a := range answers {
		if a != notRead && a.Error == nil { // no remaining job depends on the others
			probes, first = append(probes, command.Probe(keys[i])), append(first, a)
		}
	}
	if command.OneState(probes, first) {
		return
	}
	changed := make(map[string]bool)
	for i, again := range g.read(probes) {
		if !command.SameState(first[i], again) {
			changed[string(probes[i].Key)] = true
		}
	}
	g.declineIf(func(*Job) bool { return view.Undeclared() && len(changed) > 0 }) // any script may have used them
	for _, j := range g.jobs {
		if i := j.firstWith(func(key []byte) bool { return changed[string(key)] }); i >= 0 {
			j.declineFrom(min(i, len(j.results)))
		}
	}
}

// firstWith returns the position of the first command that has such a key, or -1.
func (j *Job) firstWith(matches func(key []byte) bool) int {
	return slices.IndexFunc(j.commands, func(c *Command) bool { return slices.ContainsFunc(c.Keys, matches) })
}
