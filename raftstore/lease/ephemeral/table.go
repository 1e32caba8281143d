package ephemeral

import (
	"iter"
	"time"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// Shard is the replica that a table belongs to.
type Shard interface {
	Get(*replica.Read)
	Propose(*replica.Write)
	Locks() *locks.Table
	// ServingTerm is the term in which the replica serves as the leader, or 0. It takes no lock.
	ServingTerm() uint64
}

// Table has the ephemeral keys of one replica, by owner. It is safe for concurrent use.
type Table struct {
	registry *Registry // whose mutex guards the rest
	shard    Shard

	arc         shardmap.Arc
	holdings    map[state.KeyOwner]*holding
	keys, bytes int

	term      uint64        // 0 unless the replica leads
	restarted time.Duration // when the timers last restarted
	next      time.Duration // no key is due before this
	evicting  bool
	closed    bool
}

// holding is the keys of one owner in one table.
type holding struct {
	owner    *owner
	keys     map[string]*state.Registration
	digest   uint64
	shortest time.Duration // no key has a shorter TTL
	timer
}

// NewTable returns the empty table of a replica that does not lead yet.
func (r *Registry) NewTable(shard Shard) *Table {
	return &Table{registry: r, shard: shard, holdings: make(map[state.KeyOwner]*holding)}
}

// Replace sets the table's contents: at the start, and after a snapshot, a split or a merge. That is
// no sign of life, so it restarts only this table's timers, which gives each key its whole TTL (EK3).
func (t *Table) Replace(arc shardmap.Arc, all iter.Seq[*state.Registration]) {
	r := t.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if t.closed {
		return
	}
	now := r.now()
	t.clear()
	for reg := range all {
		t.add(reg, now)
	}
	t.arc, r.slots = arc, nil
	t.restartTimers(now)
	t.enlist()
}

// Update follows the entries that the replica has applied. A put counts as a sign of life.
func (t *Table) Update(changes []state.RegistrationChange) {
	if len(changes) == 0 {
		return
	}
	t.registry.mu.Lock()
	defer t.registry.mu.Unlock()
	if t.closed {
		return
	}
	now := t.registry.now()
	for _, c := range changes {
		if c.Ended {
			t.remove(c.Registration)
		} else {
			t.add(c.Registration, now)
			t.holdings[c.Registration.Owner].owner.heard = now // so that the key has its whole TTL
		}
	}
	t.enlist()
}

// LeadershipChanged must be called whenever the shard's ServingTerm may have changed.
func (t *Table) LeadershipChanged() {
	r := t.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	now, term := r.now(), t.shard.ServingTerm() // under the lock, so that late calls cannot undo newer ones
	if term == t.term {
		return
	}
	if t.term != 0 {
		for _, h := range t.holdings {
			h.suspend(h.owner.heard, t.restarted, now)
		}
	}
	t.term, r.slots = term, nil
	t.restartTimers(now)
	t.enlist()
}

// Close empties the table of a replica that has stopped. It stays empty, although a merge may still apply
// the rest of that replica's log.
func (t *Table) Close() {
	r := t.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	t.clear()
	t.closed = true
	t.term, r.slots = 0, nil
	t.enlist()
}

// Full reports whether the shard may refuse new ephemeral keys under some rules.
func (t *Table) Full(rules state.Rules) bool {
	t.registry.mu.Lock()
	defer t.registry.mu.Unlock()
	room := rules.Room(t.arc)
	return t.keys >= room.Times(state.MaxEphemeralKeys) || t.bytes+state.MaxStoredKeyBytes > room.Times(state.MaxEphemeralKeyBytes)
}

// enlist puts the table into the registry's sets that it belongs in, and takes it out of the others.
func (t *Table) enlist() {
	r := t.registry
	idle := len(r.watched) == 0
	delete(r.led, t)
	delete(r.watched, t)
	if t.term == 0 {
		return
	}
	r.led[t] = struct{}{}
	if t.keys == 0 {
		return
	}
	r.watched[t] = struct{}{}
	if idle {
		wake.Up(r.wake)
	}
}

func (t *Table) add(reg *state.Registration, now time.Duration) {
	h := t.holdingOf(reg.Owner)
	h.keys[reg.Key] = reg
	h.digest += wire.KeyDigest(database.Key(reg.Key))
	h.shortest = min(h.shortest, reg.TTL)
	t.keys, t.bytes, t.next = t.keys+1, t.bytes+len(reg.Key), min(t.next, now+reg.TTL)
}

func (t *Table) holdingOf(id state.KeyOwner) *holding {
	if h := t.holdings[id]; h != nil {
		return h
	}
	o := t.registry.owners[id]
	if o == nil {
		o = &owner{holdings: make(map[*Table]*holding)}
		t.registry.owners[id] = o
	}
	h := &holding{owner: o, keys: make(map[string]*state.Registration), shortest: state.MaxEphemeralTTL}
	t.holdings[id], o.holdings[t] = h, h
	return h
}

func (t *Table) remove(reg *state.Registration) {
	h := t.holdings[reg.Owner]
	delete(h.keys, reg.Key)
	h.digest -= wire.KeyDigest(database.Key(reg.Key))
	t.keys, t.bytes = t.keys-1, t.bytes-len(reg.Key)
	if len(h.keys) == 0 {
		t.drop(reg.Owner, h.owner)
	}
}

func (t *Table) drop(id state.KeyOwner, o *owner) {
	delete(t.holdings, id)
	if delete(o.holdings, t); len(o.holdings) == 0 {
		delete(t.registry.owners, id)
	}
}

func (t *Table) clear() {
	for id, h := range t.holdings {
		t.drop(id, h.owner)
	}
	t.keys, t.bytes = 0, 0
}
