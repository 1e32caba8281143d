package locks

import (
	"bytes"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Table has the intents and transaction records of one replica. It is safe for concurrent use, but
// only one goroutine may call Update and Replace.
type Table struct {
	monitor *Monitor
	leads   func() bool
	busy    atomic.Bool
	queued  atomic.Bool // some key has a queue
	taken   atomic.Uint64

	mu       sync.Mutex
	locks    map[*state.Intent]*Lock
	keys     map[string][]holder     // the oldest first
	flushes  []*Lock                 // those of the locks that have a Flush
	attempts map[state.AttemptID]int // how many of the locks each has
	records  map[state.AttemptID]*state.TxnRecord
	recent   [recentLocks]uint64 // hashes of keys
	closed   bool
	queueState
}

// Lock is an intent as a table holds it.
type Lock struct {
	*state.Intent
	since time.Duration

	// The table's mutex guards these.
	waiters      []*waiter // in the order of arrival
	ended, moved bool
}

type holder struct {
	lock *Lock
	mode mode
}

// NewTable returns an empty table. leads reports whether its replica serves as the leader.
func (m *Monitor) NewTable(leads func() bool) *Table {
	return &Table{
		monitor: m, leads: leads, attempts: make(map[state.AttemptID]int), queueState: newQueueState(),
		locks: make(map[*state.Intent]*Lock), keys: make(map[string][]holder), records: make(map[state.AttemptID]*state.TxnRecord),
	}
}

// Leads reports whether the table's replica serves as the leader.
func (t *Table) Leads() bool { return t.leads() }

// Busy reports whether there is any lock or record. It costs one atomic load.
func (t *Table) Busy() bool { return t.busy.Load() }

// Update follows a batch of applied entries. It calls publish, which shows the new state to readers,
// after it has added the new locks and before it releases the old ones.
func (t *Table) Update(c state.LockChanges, publish func()) {
	if len(c.Locked)+len(c.Unlocked)+len(c.Recorded)+len(c.Forgotten) == 0 {
		publish()
		return
	}
	t.update(c, publish, false)
}

// Replace is Update for a state that was loaded, split, merged or replaced by a snapshot.
func (t *Table) Replace(m *state.Machine, publish func()) {
	intents, records := m.OpenTxns()
	c := state.LockChanges{Recorded: records}
	t.mu.Lock()
	oldLocks, oldRecords := maps.Clone(t.locks), maps.Clone(t.records)
	t.mu.Unlock()
	for _, intent := range intents {
		if oldLocks[intent] == nil {
			c.Locked = append(c.Locked, intent)
		}
		delete(oldLocks, intent)
	}
	for _, r := range records {
		delete(oldRecords, r.Attempt)
	}
	c.Unlocked, c.Forgotten = slices.Collect(maps.Keys(oldLocks)), slices.Collect(maps.Values(oldRecords))
	t.update(c, publish, true)
}

func (t *Table) update(c state.LockChanges, publish func(), moved bool) {
	t.add(c)
	publish()
	t.change(func() {
		for _, w := range t.remove(c, moved) {
			t.calls = append(t.calls, w.wake)
		}
		if moved {
			t.grantAll()
		}
	})
}

func (t *Table) add(c state.LockChanges) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, intent := range c.Locked {
		l := &Lock{Intent: intent, since: t.monitor.now()}
		t.locks[intent] = l
		t.attempts[intent.Attempt]++
		if intent.Flush != nil {
			t.flushes = append(t.flushes, l)
		}
		for key, exclusive := range intent.Claims() {
			t.touch(t.queues[string(key)])
			holders := t.keys[string(key)]
			if last := len(holders) - 1; last >= 0 && holders[last].lock == l {
				holders[last].mode = max(holders[last].mode, modeOf(exclusive))
				continue
			}
			t.keys[string(key)] = append(holders, holder{l, modeOf(exclusive)})
		}
	}
	for _, r := range c.Recorded {
		t.records[r.Attempt] = r
	}
	t.noteBusy()
	t.noteTaken(c.Locked)
}

// remove returns the waiters that have nothing left to wait for.
func (t *Table) remove(c state.LockChanges, moved bool) (ready []*waiter) {
	for _, intent := range c.Unlocked {
		l := t.locks[intent]
		delete(t.locks, intent)
		t.flushes = slices.DeleteFunc(t.flushes, func(f *Lock) bool { return f == l })
		t.attempts[intent.Attempt]--
		if t.attempts[intent.Attempt] == 0 {
			delete(t.attempts, intent.Attempt)
		}
		for key := range intent.Txn.Keys() {
			t.touch(t.queues[string(key)])
			if rest := slices.DeleteFunc(t.keys[string(key)], func(h holder) bool { return h.lock == l }); len(rest) > 0 {
				t.keys[string(key)] = rest
			} else {
				delete(t.keys, string(key))
			}
		}
		ready = l.end(moved, ready)
	}
	for _, r := range c.Forgotten {
		if t.records[r.Attempt] == r { // otherwise a delayed copy of its begin has followed in the same batch
			delete(t.records, r.Attempt)
		}
	}
	t.noteBusy()
	return ready
}

func (t *Table) noteBusy() {
	if busy := len(t.locks)+len(t.records) > 0; t.busy.Swap(busy) != busy && !t.closed {
		t.monitor.setBusy(t, busy)
	}
}

// Close takes the table of a stopped replica out of its monitor. The locks stay, because a read that is
// still running must find them.
func (t *Table) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	t.monitor.setBusy(t, false)
}

// Holders returns all locks on the keys of these operations.
func (t *Table) Holders(ops []state.Op) (held []*Lock) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range ops {
		held = t.appendHolders(held, ops[i].Keys(), false)
	}
	return held
}

// Writers returns the locks of the transactions that may write any of these keys.
func (t *Table) Writers(keys ...[]byte) []*Lock {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.appendHolders(nil, slices.Values(keys), true)
}

// WritersIn is Writers for all keys in [from, to). An empty to has no bound.
func (t *Table) WritersIn(from, to []byte) []*Lock {
	t.mu.Lock()
	defer t.mu.Unlock()
	var flushes []*Lock
	for _, l := range t.flushes {
		if l.Flush.Reaches(string(from), string(to)) {
			flushes = append(flushes, l)
		}
	}
	return t.appendHolders(flushes, func(yield func([]byte) bool) {
		for name := range t.keys {
			key := []byte(name)
			if bytes.Compare(key, from) >= 0 && (len(to) == 0 || bytes.Compare(key, to) < 0) && !yield(key) {
				return
			}
		}
	}, true)
}

// appendHolders may add a lock more than once.
func (t *Table) appendHolders(held []*Lock, keys iter.Seq[[]byte], writersOnly bool) []*Lock {
	for key := range keys {
		for _, h := range t.keys[string(key)] {
			if h.mode == exclusive || !writersOnly {
				held = append(held, h.lock)
			}
		}
		for _, l := range t.flushes {
			if l.Flush.Covers(key) {
				held = append(held, l)
			}
		}
	}
	return held
}

// LockedKeys returns the keys that are locked now, or nil if there are none. It leaves out flushes.
func (t *Table) LockedKeys() map[string]bool {
	if !t.Busy() {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	locked := make(map[string]bool, len(t.keys))
	for key := range t.keys {
		locked[key] = true
	}
	return locked
}

// Records returns the transaction records.
func (t *Table) Records() []*state.TxnRecord {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Values(t.records))
}

// Resolving reports whether the shard is the home of a transaction that has committed and may not be
// applied in all shards yet.
func (t *Table) Resolving() bool {
	return slices.ContainsFunc(t.Records(), func(r *state.TxnRecord) bool { return r.Committed })
}

// OlderThan returns the intents that this replica has known for at least age.
func (t *Table) OlderThan(age time.Duration) (old []*state.Intent) {
	now := t.monitor.now()
	t.mu.Lock()
	defer t.mu.Unlock()
	for intent, l := range t.locks {
		if now-l.since >= age {
			old = append(old, intent)
		}
	}
	return old
}

// Stats describes a table.
type Stats struct {
	Intents, Keys, Records int
	Oldest                 Age // zero if there is no intent
}

// Age says for how long a replica has known a lock, and who must decide about it.
type Age struct {
	Age       time.Duration
	Home      shardmap.Slot
	HomeShard shardmap.ShardID // 0 if it is not known
}

// Stats returns the current figures.
func (t *Table) Stats() Stats {
	t.mu.Lock()
	stats := Stats{Intents: len(t.locks), Keys: len(t.keys), Records: len(t.records)}
	var oldest *Lock
	for _, l := range t.locks {
		if oldest == nil || l.since < oldest.since {
			oldest = l
		}
	}
	t.mu.Unlock()
	if oldest != nil {
		stats.Oldest = t.ageOf(oldest)
	}
	return stats
}

func (t *Table) ageOf(l *Lock) Age {
	return Age{Age: t.monitor.now() - l.since, Home: l.Home, HomeShard: t.monitor.shardOf(l.Home)}
}
