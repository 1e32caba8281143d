package workload

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/tests/checker"
)

// This file has the database behind the caches of an Origin, and what reads of it must show.

const (
	// hotRows are written and read throughout a run. Each other row has one write and perhaps a rival,
	// because a later write would hide a stale value.
	hotRows   = 3
	rowPrefix = OriginQuotaPrefix + "rows/"
)

// rowID is the key type of the caches.
type rowID int

// key returns the key of the row's entry in the cluster.
func (id rowID) key() string { return fmt.Sprint(rowPrefix, int(id)) }

// rowState is a row after a commit. Versions begin at 1.
type rowState struct {
	version int64
	absent  bool
}

// floor is a guarantee: no read that begins at a time or later returns less than a version.
type floor struct {
	version int64
	from    time.Duration
	breach  checker.Anomaly
}

type row struct {
	rowState
	lastAbsent int64 // the latest version in which the row did not exist, or 0
	floors     []floor
}

// database is the origin. It is safe for concurrent use.
type database struct {
	mu   sync.Mutex
	rows []*row
}

func (d *database) insert(present bool) rowID {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := &row{floors: []floor{{version: 1, from: -time.Hour, breach: inventedValue}}}
	r.commit(!present)
	d.rows = append(d.rows, r)
	return rowID(len(d.rows) - 1)
}

func (d *database) size() rowID {
	d.mu.Lock()
	defer d.mu.Unlock()
	return rowID(len(d.rows))
}

func (d *database) commit(id rowID, deletes bool) (version int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rows[id].commit(deletes)
	return d.rows[id].version
}

func (r *row) commit(deletes bool) {
	r.version++
	r.absent = deletes
	if deletes {
		r.lastAbsent = r.version
	}
}

func (d *database) get(id rowID) (state rowState, lastAbsent int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rows[id].rowState, d.rows[id].lastAbsent
}

// guarantee adds a floor, and forgets those that no reader needs any more.
func (d *database) guarantee(id rowID, f floor, now time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := d.rows[id]
	settled := r.floorAt(now - time.Minute)
	r.floors = slices.DeleteFunc(r.floors, func(old floor) bool { return old.version < settled.version })
	r.floors = append(r.floors, f)
}

// floorAt returns the highest floor for a read that begins at a time.
func (d *database) floorAt(id rowID, at time.Duration) floor {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.rows[id].floorAt(at)
}

// floorAt prefers the stronger rule if a version has two floors.
func (r *row) floorAt(at time.Duration) (highest floor) {
	for _, f := range r.floors {
		stronger := f.version == highest.version && f.breach != staleTooLong
		if f.from <= at && (f.version > highest.version || stronger) {
			highest = f
		}
	}
	return highest
}
