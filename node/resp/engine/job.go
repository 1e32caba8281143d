package engine

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"sync/atomic"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/node/resp/command"
	"github.com/ringfort/ringfort/node/resp/protocol"
	"github.com/ringfort/ringfort/shardmap"
)

// A group stays well within the limits of a transaction, so that it holds its locks briefly.
const (
	maxParts  = 4096
	maxBytes  = 2 << 20
	maxShards = 64
	// The scripts of a family wait for their reads in sequence, while other nodes wait for them.
	maxFamilyCommands = 64
)

// Command is a compiled request. It may run several times, and on another connection's goroutine.
type Command struct {
	Plan   command.Plan
	Keys   [][]byte // none if the plan has only a result
	Writes bool     // it may change its keys
	Bytes  int      // of the request
	// Combinable marks a transaction that needs no view when it runs by itself.
	Combinable bool

	family string // as of the last Add
}

// Result is the outcome of a command.
type Result struct {
	Reply protocol.Value
	Found int // how many of its keys existed before it
	Bytes int // charged to the job's memory for the reply
}

// Job is a series of commands of one connection. It is run once.
type Job struct {
	committer *Committer
	ctx       context.Context
	memory    *clientmem.Account
	gone      *atomic.Bool
	shardMap  *shardmap.Map

	commands []*Command
	size
	written   writeSet
	scope     scope  // of the last command
	mixed     bool   // its commands have different scopes, so it must not write
	family    string // see hotKeys
	firstKey  []byte
	manyKeys  bool
	writes    bool
	reads     bool // it depends on stored keys, so it can lose a race
	needsView bool // it would have to win that race even without a group
	onlyMoves bool // see GC8
	exclusive bool // it takes a turn, but joins no group
	displaced bool // it needs a group to itself
	requeued  bool // see Lost

	turn    *turn       // the last in which it was the first of its group
	wake    chan []*Job // capacity 1: the group that it is to run, or nil when another job has run or declined it
	results []Result
}

// scope is what a command depends on. Only commands with the same scope commit together, so that none waits for,
// is locked for, or is put in doubt by a shard that it does not use (GC6). A connection's scripts that span
// shards on one family have one scope, because they lock the same collections and depend on each other anyway.
type scope struct{ shards, family string }

func scopeOf(c *Command, shards ShardSet) scope {
	if c.family != "" && len(shards) > 1 {
		return scope{family: c.family}
	}
	return scope{shards: shards.Key()}
}

// NewJob returns an empty job for an authenticated caller. Its replies will be charged to memory, which
// the caller releases. It sets gone when its client has closed the connection.
func (c *Committer) NewJob(ctx context.Context, memory *clientmem.Account, gone *atomic.Bool) *Job {
	return &Job{committer: c, ctx: ctx, memory: memory, gone: gone, shardMap: c.executor.Map()}
}

// Add appends a command. It returns false if the command does not fit the job or must run by itself.
func (j *Job) Add(c *Command) bool {
	if c.Plan.Apply != nil && !c.Combinable {
		c.family = j.committer.hot.familyOf(c.Keys)
	}
	need := c.Plan.Need()
	more := size{parts: len(c.Keys), bytes: c.Bytes, shards: ShardsOf(j.shardMap, c.Keys)}
	if c.Writes && need != command.NeedsNothing {
		more.parts *= 2 // a comparison and a write
	}
	if c.family != "" {
		more.parts = max(more.parts, maxParts/maxFamilyCommands)
	}
	scope := scopeOf(c, more.shards)
	mixed := j.mixed || len(j.commands) > 0 && scope != j.scope
	if mixed && (j.writes || c.Writes) || slices.ContainsFunc(c.Plan.Ops, executor.Pops) {
		return false
	}
	shape := j.written.with(c)
	if !shape.canCommit(j.shardMap) || !j.permits(c) || j.committer.stalled.hasAny(more.shards...) || !j.grow(more, j.shardMap) {
		return false
	}
	for _, key := range c.Keys {
		if j.firstKey == nil {
			j.firstKey = key
		}
		j.manyKeys = j.manyKeys || !bytes.Equal(key, j.firstKey)
	}
	j.scope, j.mixed = scope, mixed
	j.family = cmp.Or(j.family, c.family)
	j.written.add(shape, c)
	j.onlyMoves = c.Plan.Moves() && (j.onlyMoves || len(j.commands) == 0)
	j.commands = append(j.commands, c)
	j.writes = j.writes || c.Writes
	j.reads = j.reads || need != command.NeedsNothing
	j.needsView = j.needsView || c.Plan.Apply != nil
	return true
}

// Hot reports whether the job has scripts on hot collections. It may then be served in part.
func (j *Job) Hot() bool { return j.family != "" }

// Shards returns how many shards the job uses.
func (j *Job) Shards() int { return len(j.shards) }

func (j *Job) permits(c *Command) bool {
	return len(c.Keys) == 0 || j.committer.executor.Permits(j.ctx, c.Keys, c.Writes)
}

func (j *Job) forbidden() bool {
	return slices.ContainsFunc(j.commands, func(c *Command) bool { return !j.permits(c) })
}

func (j *Job) user() string { return access.From(j.ctx).Name() }

func (j *Job) shardOf(key []byte) shardmap.ShardID {
	record, _ := j.shardMap.Lookup(shardmap.SlotOf(key))
	return record.Shard
}

// canJoin reports whether the job may be in the group of another one (GC3, GC6, GC8).
func (j *Job) canJoin(first *Job) bool {
	sameShards := j.mixed == first.mixed && slices.Equal(j.shards, first.shards)
	return !j.exclusive && !first.exclusive && j.user() == first.user() && sameShards && j.onlyMoves == first.onlyMoves
}

// queueID brings together the jobs that would conflict if they ran separately, and the reads of the same shards.
// It is zero for any other job, which should not have to wait for the locks and leases on unrelated keys.
func (j *Job) queueID() queueID {
	switch {
	case j.family != "":
		return queueID{user: j.user(), family: j.family}
	case !j.writes && j.committer.locked.hasAny(j.shards...):
		return queueID{}
	case !j.writes:
		return queueID{user: j.user(), readOnly: true, shards: j.shards.Key()}
	case !j.manyKeys && j.needsView: // other commands must not wait for the scripts of all users
		return queueID{key: string(j.firstKey)}
	case !j.written.manySlots:
		return queueID{user: j.user(), oneSlot: true, slot: j.written.slot}
	}
	return queueID{}
}

// decline discards the results.
func (j *Job) decline() { j.declineFrom(0) }

// declineFrom discards the results from that of one command on.
func (j *Job) declineFrom(first int) {
	for _, r := range j.results[first:] {
		j.memory.Adjust(-r.Bytes)
	}
	j.results = slices.Delete(j.results, first, len(j.results))
}

// size estimates the transaction of a job or group. What scripts write is not known in advance.
type size struct {
	parts, bytes int
	shards       ShardSet
}

// grow adds to the size, unless that exceeds a limit.
func (s *size) grow(more size, m *shardmap.Map) bool {
	sum := size{s.parts + more.parts, s.bytes + more.bytes, s.shards.with(more.shards...)}
	if sum.parts > maxParts || sum.bytes > maxBytes || sum.parts > txnsize.SmallParts && m.Level() < shardmap.LargeTxnLevel {
		return false
	}
	if len(sum.shards) > maxShards {
		return false
	}
	*s = sum
	return true
}
