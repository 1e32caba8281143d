package ephemeral

import (
	"time"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

const (
	// evictBatch is how many keys one proposal removes. A table has one under way at a time, so
	// evictions never fill the shard's queue. A nearly full disk still admits this many deletions.
	evictBatch = 512
	// stepTimeout bounds the confirmation, and then the proposal.
	stepTimeout = time.Second
)

// eviction is one attempt to remove the keys of a table that were due at some time. Its steps run in
// the shard's callbacks, so none of them blocks.
type eviction struct {
	table *Table
	due   time.Duration
	// locked are the keys that transactions hold. Those that are due go into waiting instead of the
	// batch, and queue for their locks like any delete (TX9).
	locked   map[string]bool
	waiting  []*state.Registration
	proposed []*state.Registration // in the order of the batch
}

// confirm asks a quorum whether this replica still leads (EK4).
func (e *eviction) confirm() {
	e.table.shard.Get(&replica.Read{
		Deadline: time.Now().Add(stepTimeout),
		Done:     func(_ []replica.Value, _ uint64, err error) { e.propose(err == nil) },
	})
}

func (e *eviction) propose(confirmed bool) {
	e.locked = e.table.shard.Locks().LockedKeys()
	ops := e.decide(confirmed)
	if len(ops) == 0 {
		e.finish(nil)
		return
	}
	e.table.shard.Propose(&replica.Write{
		Ops: ops, Deadline: time.Now().Add(stepTimeout),
		Done: func(results []state.Result, _ uint64, _ error) { e.finish(results) },
	})
}

func (e *eviction) decide(confirmed bool) (ops []state.Op) {
	t, r := e.table, e.table.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.now()
	if !confirmed { // whatever kept the quorum away may have kept the owners away too
		t.restartTimers(now)
		return nil
	}
	for _, h := range t.holdings {
		if len(ops) < evictBatch && t.dueAt(h, h.shortest) <= e.due {
			ops = e.collect(ops, h)
		}
	}
	return ops
}

// collect appends the evictions of a holding's due keys, as far as the batch has room.
func (e *eviction) collect(ops []state.Op, h *holding) []state.Op {
	shortest := state.MaxEphemeralTTL
	for _, reg := range h.keys {
		if len(ops) == evictBatch {
			return ops
		}
		shortest = min(shortest, reg.TTL)
		switch {
		case e.table.dueAt(h, reg.TTL) > e.due:
		case e.locked[reg.Key]:
			e.waiting = append(e.waiting, reg)
		default:
			ops, e.proposed = append(ops, reg.Eviction()), append(e.proposed, reg)
		}
	}
	h.shortest = shortest
	return ops
}

// finish ends the attempt. Keys that it has not removed are still in the table, where the next check
// finds them.
func (e *eviction) finish(results []state.Result) {
	for i := range results {
		if results[i].Verdict == state.Locked {
			e.waiting = append(e.waiting, e.proposed[i])
		}
	}
	for _, reg := range e.waiting {
		e.table.shard.Locks().QueueRemoval(reg.Key, func(done func()) { e.proposeInTurn(reg, done) })
	}
	removed := countRemoved(results)
	r := e.table.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	e.table.evicting = false
	r.expired += uint64(removed)
	if removed > 0 && len(results) == evictBatch { // there may be more
		wake.Up(r.wake)
	}
}

func countRemoved(results []state.Result) (removed int) {
	for i := range results {
		if results[i].Verdict == state.Applied && results[i].Version != 0 {
			removed++
		}
	}
	return removed
}

// proposeInTurn evicts a key that has had to wait for its lock.
func (e *eviction) proposeInTurn(reg *state.Registration, done func()) {
	if !e.stillDue(reg) {
		done()
		return
	}
	e.table.shard.Propose(&replica.Write{
		Ops: []state.Op{reg.Eviction()}, Deadline: time.Now().Add(stepTimeout),
		Done: func(results []state.Result, _ uint64, _ error) {
			done()
			r := e.table.registry
			r.mu.Lock()
			defer r.mu.Unlock()
			r.expired += uint64(countRemoved(results))
		},
	})
}

// stillDue reports false if the owner was heard or the timers have restarted since the confirmation (EK4).
func (e *eviction) stillDue(reg *state.Registration) bool {
	t := e.table
	t.registry.mu.Lock()
	defer t.registry.mu.Unlock()
	t.registry.now() // it restarts the timers after a pause
	h := t.holdings[reg.Owner]
	return h != nil && t.dueAt(h, reg.TTL) <= e.due
}
