package engine

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
	"github.com/ringfort/ringfort/node/ports/resp/command"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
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

// result is the outcome of a command.
type result struct {
	reply protocol.Value
	found int // how many of its keys existed before it
	bytes int // charged to the job's memory for the reply
}

// job is a series of commands of one session.
type job struct {
	session  *Session
	ctx      context.Context
	memory   *clientmem.Account // for the replies
	shardMap *shardmap.Map

	commands []*Command
	size
	scope     scope  // of the last command
	mixed     bool   // its commands have different scopes, so it must not write
	family    string // see hotKeys
	manyKeys  bool
	manySlots bool
	writes    bool
	reads     bool // it depends on stored keys, so it can lose a race
	needsView bool // it would have to win that race even without a group
	onlyMoves bool // see GC8
	exclusive bool // it takes a turn, but joins no group

	rounds, syncs int // what its commands would cost in turns

	began time.Time
	runs  int // on views, without dry runs

	// A single command has no other way to run, so it runs alone in a group of one.
	single    bool
	firstRead executor.Mode // of each turn in which it runs alone

	waitsUntil time.Time   // for its turn
	wake       chan []*job // capacity 1: the group that it is to run, or nil when another job has run or declined it
	results    []result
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

func (s *Session) newJob(memory *clientmem.Account) *job {
	return &job{session: s, ctx: s.client.Context(), memory: memory, shardMap: s.executor.Map(), began: time.Now()}
}

// add appends a command. It returns false if the command does not fit the job or must run by itself.
func (j *job) add(c *Command) bool {
	if len(c.Keys) == 0 { // a finished command can be left out
		return !c.needsView()
	}
	if c.needsView() && !c.Transaction.combinable() {
		c.family = j.session.hot.familyOf(c.Keys)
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
	writesAcrossScopes := mixed && (j.writes || c.Writes)  // GC6
	pops := slices.ContainsFunc(c.Plan.Ops, executor.Pops) // GC8
	if writesAcrossScopes || pops {
		return false
	}
	total := j.plus(more)
	manySlots := j.manySlots || !command.OneSlot(c.Keys) || len(j.commands) > 0 && shardmap.SlotOf(c.Keys[0]) != j.firstSlot()
	if !total.fits() || !j.permits(c) || j.session.stalled.HasAny(more.shards...) {
		return false
	}
	if len(j.commands) == 0 || !c.batchesWith(j.commands[len(j.commands)-1]) {
		j.rounds++
		if c.Writes {
			j.syncs++
		}
	}
	j.size, j.scope, j.mixed = total, scope, mixed
	j.family = cmp.Or(j.family, c.family)
	j.onlyMoves = c.Plan.Moves() && (j.onlyMoves || len(j.commands) == 0)
	j.commands = append(j.commands, c)
	j.manyKeys = j.manyKeys || slices.ContainsFunc(c.Keys, func(key []byte) bool { return !bytes.Equal(key, j.firstKey()) })
	j.manySlots = manySlots
	j.writes = j.writes || c.Writes
	j.reads = j.reads || need != command.NeedsNothing
	j.needsView = j.needsView || c.needsView()
	return true
}

// isHot reports whether the job has scripts on hot collections. It may then be served in part.
func (j *job) isHot() bool { return j.family != "" }

func (j *job) firstKey() []byte { return j.commands[0].Keys[0] }

func (j *job) firstSlot() shardmap.Slot { return shardmap.SlotOf(j.firstKey()) }

func (j *job) gone() bool { return j.session.client.Watch.Closed() }

func (j *job) permits(c *Command) bool { return j.session.executor.Permits(j.ctx, c.Keys, c.Writes) }

func (j *job) forbidden() bool {
	return slices.ContainsFunc(j.commands, func(c *Command) bool { return !j.permits(c) })
}

func (j *job) user() string { return access.From(j.ctx).Name() }

// canJoin reports whether the job may be in the group of another one (GC3, GC5, GC6, GC8).
func (j *job) canJoin(first *job) bool {
	sameShards := j.mixed == first.mixed && slices.Equal(j.shards, first.shards)
	return !j.exclusive && j.user() == first.user() && sameShards && j.onlyMoves == first.onlyMoves
}

// queueID brings together the jobs that would conflict if they ran separately, and the reads of the same shards.
// It is zero for any other job, which should not have to wait for the locks and leases on unrelated keys.
func (j *job) queueID() queueID {
	switch {
	case j.family != "":
		return queueID{user: j.user(), family: j.family}
	case !j.writes && j.session.locked.HasAny(j.shards...):
		return queueID{}
	case !j.writes:
		return queueID{user: j.user(), readOnly: true, shards: j.shards.Key()}
	case !j.manyKeys && j.needsView: // other commands must not wait for the scripts of all users
		return queueID{key: string(j.firstKey())}
	case !j.manySlots:
		return queueID{user: j.user(), oneSlot: true, slot: j.firstSlot()}
	}
	return queueID{}
}

// decline discards the results.
func (j *job) decline() { j.declineFrom(0) }

// declineFrom discards the results from that of one command on.
func (j *job) declineFrom(first int) {
	for _, r := range j.results[first:] {
		j.memory.Adjust(-r.bytes)
	}
	j.results = slices.Delete(j.results, first, len(j.results))
}

// size estimates the transaction of a job or group. What scripts write is not known in advance.
type size struct {
	parts, bytes int
	shards       ShardSet
}

func (s size) plus(more size) size {
	return size{s.parts + more.parts, s.bytes + more.bytes, s.shards.with(more.shards...)}
}

func (s size) fits() bool {
	return s.parts <= maxParts && s.bytes <= maxBytes && len(s.shards) <= maxShards
}
