package engine

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the steps of a group whose commands share a view.

// maxRunTime is how long the commands of a group may compute. A slow script then runs by itself.
const maxRunTime = 250 * time.Millisecond

// notRead stands for a key that is only overwritten. No command uses its time, which merely spares the view
// an estimate. It is never modified.
var notRead = &kvv1.Answer{ShardTimeUs: 1}

// loadShared reads what the jobs need, and declines those that use a shard which has refused a read.
func (g *group) loadShared() {
	var (
		uses, m   = g.listUses(), g.jobs[0].shardMap
		ops       = make([]*kvv1.Operation, 0, len(uses))
		positions = make([]int, 0, len(uses))
		shard     shardmap.Record
	)
	g.uses, g.keys = uses, make([][]byte, len(uses))
	for i, u := range uses {
		g.keys[i] = u.key
		if !shard.Arc.Contains(u.slot) { // GC4
			shard, _ = m.Lookup(u.slot)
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
		g.answers[positions[i]] = a
		if a.Error != nil {
			failed[shardOf(m, ops[i].Key)] = true
		}
	}
	if len(failed) > 0 {
		g.declineIf(func(j *job) bool { return j.firstWith(func(key []byte) bool { return failed[shardOf(m, key)] }) >= 0 })
	}
}

// computeShared runs the jobs on a new view.
func (g *group) computeShared() *command.View {
	g.declineIf((*job).forbidden)                                     // the shard checks only the credentials in g.ctx
	g.declineIf(func(j *job) bool { return j.onlyMoves && j.gone() }) // X6
	ctx, cancel := context.WithTimeout(g.ctx, maxRunTime)
	defer cancel()
	var running *job
	view := command.NewView(g.env, g.keys, g.answers, command.Source{
		Memory:        g.memory,
		Read:          g.readLazily,
		Guess:         g.guess,
		Admits:        func(keys [][]byte) bool { return g.admits(running, keys) },
		AdmitsRemoval: func() bool { return g.claim(running) }, // GC8
	})
	view.SeparateSteps()
	g.prefetch(view)
	g.runUntilWidened(func(j *job) (declined bool) {
		running = j
		return !view.Stale() && !j.runOn(ctx, view) && !view.Stale() && !g.isDry()
	})
	return view
}

// runOn reports whether the job has results. A hot job keeps those before the first command that cannot share
// the commit, since only the view knows what its scripts do.
func (j *job) runOn(ctx context.Context, view *command.View) bool {
	j.decline()
	j.results = make([]result, 0, len(j.commands))
	if !j.isHot() {
		return view.Try(ctx, func() { j.runSteps(view, j.commands) })
	}
	for one := range slices.Chunk(j.commands, 1) {
		if !view.Try(ctx, func() { j.runSteps(view, one) }) {
			break
		}
	}
	return len(j.results) > 0
}

// runSteps aborts the view unless each command gets a result.
func (j *job) runSteps(view *command.View, commands []*Command) {
	for _, c := range commands {
		reply, found := view.Step(&c.Plan, c.Keys)
		if view.Aborted().IsError() {
			return
		}
		size := reply.Size()
		if err := j.memory.Reserve(size); err != nil {
			view.Abort(command.Failure(err))
			return
		}
		j.results = append(j.results, result{reply.Clone(), found, size}) // it must not keep the values of the view in memory
	}
}

// claim reports whether a job has the group to itself. If not, it will in its next turn.
func (g *group) claim(j *job) bool {
	j.exclusive = j.exclusive || g.manyClients
	return !g.manyClients
}

// admits reports whether a script of a job may use keys that it has not declared (GC3). If the view has one
// already, it must have its value.
func (g *group) admits(j *job, keys [][]byte) bool {
	for _, key := range keys {
		i, found := slices.BinarySearchFunc(g.uses, shardmap.SlotOf(key), func(u use, slot shardmap.Slot) int {
			return cmp.Or(cmp.Compare(u.slot, slot), bytes.Compare(u.key, key))
		})
		if found && (g.uses[i].need != command.NeedsValue || g.answers[i].Error != nil) || g.stalled.HasAny(shardOf(j.shardMap, key)) {
			return false
		}
		inScope := slices.Contains(j.shards, shardOf(j.shardMap, key)) || j.scope.family != "" && g.widen(j) // GC6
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

// readShared notes the shards for which it has waited in vain.
func (g *group) readShared(ops []*kvv1.Operation, do func(context.Context, []*kvv1.Operation, executor.Mode) []*kvv1.Answer) []*kvv1.Answer {
	ctx, cancel := context.WithTimeout(g.ctx, groupTimeout)
	defer cancel()
	began := time.Now()
	answers := do(ctx, ops, executor.Mode{Memory: g.memory})
	if time.Since(began) > groupTimeout/2 { // the executor gives up somewhat before its deadline
		for i, a := range answers {
			switch {
			case a.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_OVERLOADED:
				g.locked.Add(shardOf(g.jobs[0].shardMap, ops[i].Key), suspicionTime)
			case a.Error != nil:
				g.stalled.Add(shardOf(g.jobs[0].shardMap, ops[i].Key), suspicionTime)
			}
		}
	}
	return answers
}

// firstWith returns the position of the first command that has such a key, or -1.
func (j *job) firstWith(matches func(key []byte) bool) int {
	return slices.IndexFunc(j.commands, func(c *Command) bool { return slices.ContainsFunc(c.Keys, matches) })
}
