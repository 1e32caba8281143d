package readsnapshots

import (
	"container/list"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

const (
	// MaxIdle is how long the snapshot of a scan or a listing is kept after its last use.
	MaxIdle = time.Minute
	// MaxLongIdle is the same for a snapshot that its reader has promised to release.
	MaxLongIdle = 5 * time.Minute
	// MaxPerNode and MaxPerUser count a snapshot once for every unitBytes that it takes.
	MaxPerNode = 4096
	MaxPerUser = MaxPerNode / 2

	unitBytes  = 4 << 10
	entryBytes = 1 << 10
	partBytes  = 96
)

// Stats describe a table.
type Stats struct {
	Kept        int    // now
	Refused     uint64 // snapshots that were not kept because of a limit
	Evicted     uint64 // snapshots that a limit has ended before their readers had finished
	Missed      uint64 // reads whose snapshot had ended
	LimitMisses uint64 // those of them whose snapshot a limit had ended
}

// Table has the snapshots of a node. The zero value is ready for concurrent use.
type Table struct {
	mu       sync.Mutex
	stopping bool
	entries  map[uint64]*entry
	owners   map[string]*owner
	units    int
	uses     uint64 // orders the entries by their last use
	// Readers close far more snapshots than they lose, so those must not displace the other causes.
	closed, lost recentCauses
	stats        Stats
}

type entry struct {
	id       uint64
	snapshot replica.Snapshot
	keys     keyrange.Range
	owner    *owner
	units    int

	idle   time.Duration
	added  time.Time
	used   time.Time
	expiry *time.Timer

	views    int  // that are open
	reread   bool // a reader has returned to it after the scan that opened it
	finished bool // its reader needs it only to retry a last page
	lastUse  uint64
	queue    *queue // nil while it has views
	place    *list.Element
}

// Add takes over the snapshot of an open view, for later reads of some keys. Unless the snapshot is refused,
// the caller calls leave once, when it has closed the view.
func (t *Table) Add(user string, keys keyrange.Range, idle time.Duration, info *replica.NodeViewInfo) (id uint64, leave func(), refusal replica.NoSnapshot) {
	bytes := entryBytes + len(keys.From) + len(keys.To) + partBytes*(len(info.Parts)+len(info.Refused))
	e := &entry{snapshot: info.Snapshot, keys: keys, idle: idle, units: 1 + bytes/unitBytes, added: time.Now(), views: 1}
	evicted, refusal := t.insert(user, e)
	for _, victim := range evicted {
		victim.snapshot.Close()
	}
	if refusal != "" {
		e.snapshot.Close()
		return 0, nil, refusal
	}
	return e.id, func() { t.leave(e) }, ""
}

// insert returns the entries that have given way, whose snapshots the caller closes.
func (t *Table) insert(user string, e *entry) (evicted []*entry, refusal replica.NoSnapshot) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopping {
		return nil, replica.ErrStopping
	}
	if t.entries == nil {
		t.entries, t.owners = make(map[uint64]*entry), make(map[string]*owner)
	}
	if t.owners[user] == nil {
		t.owners[user] = &owner{name: user}
	}
	e.owner = t.owners[user]
	t.charge(e.owner, e.units)
	evicted, refusal = t.makeRoomFor(e.owner)
	if refusal != "" {
		t.charge(e.owner, -e.units)
		t.stats.Refused++
		return evicted, refusal
	}
	for e.id == 0 || t.entries[e.id] != nil {
		var secret [8]byte // whoever knows it can release the snapshot
		_, _ = rand.Read(secret[:])
		e.id = binary.BigEndian.Uint64(secret[:])
	}
	t.entries[e.id] = e
	e.expiry = time.AfterFunc(e.idle, func() { t.end(e.id, (*entry).expired) })
	return evicted, ""
}

func (t *Table) charge(o *owner, units int) {
	t.units += units
	o.units += units
	if o.units == 0 {
		delete(t.owners, o.name)
	}
}

// View opens a view of a snapshot, which the caller closes. The error is a replica.NoSnapshot if the
// snapshot has ended or lacks some of the keys. After any other error, the caller may try again.
func (t *Table) View(id uint64, keys keyrange.Range, spec *replica.NodeReadSpec) (replica.NodeView, error) {
	e, err := t.enter(id, keys)
	if err != nil {
		return nil, err
	}
	view, err := e.snapshot.View(spec)
	if err == nil {
		return trackedView{view, sync.OnceFunc(func() { t.leave(e) })}, nil
	}
	t.leave(e)
	cause, ok := errors.AsType[replica.NoSnapshot](err)
	if !ok || cause == replica.ErrOtherKeys {
		return nil, err
	}
	t.endWith(id, cause)
	t.mu.Lock()
	defer t.mu.Unlock()
	return nil, t.miss(id) // the table itself may have ended it first
}

// enter counts a view that is about to be opened.
func (t *Table) enter(id uint64, keys keyrange.Range) (*entry, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[id]
	if e == nil {
		return nil, t.miss(id)
	}
	if !e.keys.Covers(keys) {
		return nil, replica.ErrOtherKeys
	}
	e.views++
	e.reread, e.finished = true, false
	t.noteUse(e)
	return e, nil
}

func (t *Table) leave(e *entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.entries[e.id] == e {
		e.views--
		t.noteUse(e)
	}
}

// noteUse makes an entry the last of its kind to give way. It is idle only while it has no views.
func (t *Table) noteUse(e *entry) {
	t.uses++
	e.lastUse = t.uses
	e.requeue()
	e.used = time.Now()
	e.expiry.Reset(e.idle)
}

// Renew counts as a use of a snapshot, if it is there. Its reader is alive, but has no view open.
func (t *Table) Renew(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[id]; e != nil {
		e.reread = e.reread || time.Since(e.added) > firstPageWait // a quick page may still be abandoned
		t.noteUse(e)
	}
}

// trackedView tells the table when it is closed.
type trackedView struct {
	replica.NodeView
	leave func()
}

func (v trackedView) Close() {
	v.NodeView.Close()
	v.leave()
}

// Spare lets a snapshot, which may be gone, give way before all others until its next read.
func (t *Table) Spare(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[id]; e != nil {
		e.finished = true
		e.requeue()
	}
}

// Release drops a snapshot, if it is there. Its open views continue.
func (t *Table) Release(id uint64) { t.endWith(id, errClosed) }

func (t *Table) endWith(id uint64, cause replica.NoSnapshot) {
	t.end(id, func(*entry) replica.NoSnapshot { return cause })
}

// end drops a snapshot if it is there, and if causeOf returns a cause for that.
func (t *Table) end(id uint64, causeOf func(*entry) replica.NoSnapshot) {
	t.mu.Lock()
	e := t.entries[id]
	var cause replica.NoSnapshot
	if e != nil {
		cause = causeOf(e)
	}
	if cause != "" {
		t.remove(e, cause)
	}
	t.mu.Unlock()
	if cause != "" {
		e.snapshot.Close()
	}
}

// expired returns no cause if the entry is being read, or was used after its timer had fired.
func (e *entry) expired() replica.NoSnapshot {
	switch {
	case e.views > 0 || time.Since(e.used) < e.idle:
		return ""
	case e.idle == MaxIdle:
		return errIdle
	}
	return errLongIdle
}

func (t *Table) remove(e *entry, cause replica.NoSnapshot) {
	e.expiry.Stop()
	e.dequeue()
	delete(t.entries, e.id)
	t.charge(e.owner, -e.units)
	t.remember(e.id, cause)
}

// Stats returns the current figures.
func (t *Table) Stats() Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	stats := t.stats
	stats.Kept = len(t.entries)
	return stats
}
