package readsnapshots

import (
	"crypto/rand"
	"encoding/binary"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/replica"
)

const (
	// MaxIdle is how long the snapshot of a listing is kept after a read, and MaxAge how long any is kept.
	MaxIdle = time.Minute
	MaxAge  = 5 * time.Minute
	// MaxPerNode and MaxPerUser count a snapshot once for every unitBytes that it takes.
	MaxPerNode = 4096
	MaxPerUser = MaxPerNode / 2

	unitBytes  = 4 << 10
	entryBytes = 1 << 10
	partBytes  = 96
)

var errGone = kverr.New(kverr.Compacted, "this node no longer has the snapshot, or has not kept it for these keys; read them again")

// Stats describe a table.
type Stats struct {
	Kept    int    // now
	Refused uint64 // snapshots that were not kept because of a limit
	Missed  uint64 // reads that have not found theirs
}

// Table has the snapshots of a node. The zero value is ready for concurrent use.
type Table struct {
	mu              sync.Mutex
	entries         map[uint64]*entry
	spare           map[uint64]*entry // those whose readers have finished
	units           int
	unitsByUser     map[string]int
	refused, missed uint64
}

type entry struct {
	snapshot replica.Snapshot
	keys     keyrange.Range
	user     string
	units    int
	idle     time.Duration
	until    time.Time
	expiry   *time.Timer
}

// Add takes over the snapshot of a view, for later reads of some keys. It returns 0 at a limit.
func (t *Table) Add(user string, keys keyrange.Range, idle time.Duration, view *replica.NodeViewInfo) (id uint64) {
	bytes := entryBytes + len(keys.From) + len(keys.To) + partBytes*(len(view.Parts)+len(view.Refused))
	e := &entry{snapshot: view.Snapshot, keys: keys, user: user, idle: idle, units: 1 + bytes/unitBytes, until: time.Now().Add(MaxAge)}
	for victim := t.victimFor(e); victim != 0; victim = t.victimFor(e) {
		t.Release(victim)
	}
	if id = t.insert(e); id == 0 {
		e.snapshot.Close()
	}
	return id
}

// victimFor returns a spare snapshot that is in the way of a new one, or 0.
func (t *Table) victimFor(e *entry) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	userFull := t.unitsByUser[e.user]+e.units > MaxPerUser
	if !userFull && t.units+e.units <= MaxPerNode {
		return 0
	}
	for id, spare := range t.spare {
		if !userFull || spare.user == e.user {
			return id
		}
	}
	return 0
}

func (t *Table) insert(e *entry) (id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.units+e.units > MaxPerNode || t.unitsByUser[e.user]+e.units > MaxPerUser {
		t.refused++
		return 0
	}
	if t.entries == nil {
		t.entries, t.spare, t.unitsByUser = make(map[uint64]*entry), make(map[uint64]*entry), make(map[string]int)
	}
	for id == 0 || t.entries[id] != nil {
		var secret [8]byte // whoever knows it can release the snapshot
		_, _ = rand.Read(secret[:])
		id = binary.BigEndian.Uint64(secret[:])
	}
	t.entries[id] = e
	t.units += e.units
	t.unitsByUser[e.user] += e.units
	e.expiry = time.AfterFunc(e.idle, func() { t.Release(id) })
	return id
}

// View opens a view of a snapshot, which the caller closes. Any error is of kind Compacted.
func (t *Table) View(id uint64, keys keyrange.Range, spec *replica.NodeReadSpec) (replica.NodeView, error) {
	if e := t.touch(id); e != nil && e.keys.Covers(keys) {
		view, err := e.snapshot.View(spec)
		if err == nil {
			return view, nil
		}
		t.Spare(id) // a read of the current data reports any damage
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.missed++
	return nil, errGone
}

// Touch notes that a snapshot, which may be gone, is still in use.
func (t *Table) Touch(id uint64) {
	if id != 0 {
		t.touch(id)
	}
}

func (t *Table) touch(id uint64) *entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[id]
	if e != nil {
		delete(t.spare, id)
		e.expiry.Reset(min(e.idle, time.Until(e.until)))
	}
	return e
}

// Spare lets a snapshot, which may be gone, give way to new ones until its next read.
func (t *Table) Spare(id uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.entries[id]; e != nil {
		t.spare[id] = e
	}
}

// Release drops a snapshot, if it is there. Its open views continue.
func (t *Table) Release(id uint64) {
	if e := t.remove(id); e != nil {
		e.snapshot.Close()
	}
}

func (t *Table) remove(id uint64) *entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	e := t.entries[id]
	if e == nil {
		return nil
	}
	e.expiry.Stop()
	delete(t.entries, id)
	delete(t.spare, id)
	t.units -= e.units
	if t.unitsByUser[e.user] -= e.units; t.unitsByUser[e.user] == 0 {
		delete(t.unitsByUser, e.user)
	}
	return e
}

// Stats returns the current figures.
func (t *Table) Stats() Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return Stats{Kept: len(t.entries), Refused: t.refused, Missed: t.missed}
}
