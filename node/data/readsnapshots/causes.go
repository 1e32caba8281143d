package readsnapshots

import (
	"cmp"
	"fmt"

	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// This file remembers why snapshots have ended. Its functions require the table's mutex.

// maxCauses bounds a recentCauses, which then takes about a megabyte.
const maxCauses = 4 * MaxPerNode

const (
	errIdle     replica.NoSnapshot = "the snapshot was not read for a minute"
	errLongIdle replica.NoSnapshot = "the snapshot was not read for five minutes"
	errClosed   replica.NoSnapshot = "the snapshot was closed by its reader"
	errUnknown  replica.NoSnapshot = "the node does not know the snapshot, because the node has restarted or the snapshot ended long ago"
)

var (
	errUserLimit = causef("the snapshot has given way to newer ones at the limit of %d snapshots per user and node", MaxPerUser)
	errNodeLimit = causef("the snapshot has given way to newer ones at the limit of %d snapshots per node", MaxPerNode)
	errUserBusy  = causef("the user is at the limit of %d snapshots per user and node, and all of them are being read", MaxPerUser)
	errNodeBusy  = causef("the node is at its limit of %d snapshots, and all that could give way are being read", MaxPerNode)
)

func causef(format string, limit int) replica.NoSnapshot {
	return replica.NoSnapshot(fmt.Sprintf(format, limit))
}

// recentCauses has the causes of the last maxCauses snapshots that were added to it.
type recentCauses struct {
	byID map[uint64]replica.NoSnapshot
	ring []uint64
	next int // the oldest in a full ring
}

func (r *recentCauses) add(id uint64, cause replica.NoSnapshot) {
	if r.byID == nil {
		r.byID = make(map[uint64]replica.NoSnapshot)
	}
	if len(r.ring) < maxCauses {
		r.ring = append(r.ring, id)
	} else {
		delete(r.byID, r.ring[r.next])
		r.ring[r.next] = id
		r.next = (r.next + 1) % maxCauses
	}
	r.byID[id] = cause
}

func (t *Table) remember(id uint64, cause replica.NoSnapshot) {
	if cause == errClosed {
		t.closed.add(id, cause)
	} else {
		t.lost.add(id, cause)
	}
}

// miss counts a read of a snapshot that has ended, and returns the cause.
func (t *Table) miss(id uint64) error {
	cause := cmp.Or(t.lost.byID[id], t.closed.byID[id], errUnknown)
	t.stats.Missed++
	if cause == errUserLimit || cause == errNodeLimit {
		t.stats.LimitMisses++
	}
	return cause
}
