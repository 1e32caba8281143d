package locks

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
)

// This file has the locks of flushes. They cover whole databases, so no key has a queue for them.

// Flushing reports whether a flush has a lock.
func (t *Table) Flushing() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.flushes) > 0
}

// IsRecentFlush reports whether an attempt is a flush whose lock this replica has known for less than age.
func (t *Table) IsRecentFlush(attempt state.AttemptID, age time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.flushes, func(l *Lock) bool { return l.Attempt == attempt && t.monitor.now()-l.since < age })
}

// flushesAhead returns the locks of the flushes that a turn must wait for. A transaction that has locks in
// other shards does not wait, since the flush may be waiting for those (TX3).
func (u *Turn) flushesAhead() (held []*Lock) {
	if u.continues {
		return nil
	}
	for _, l := range u.table.flushes {
		unjoined := slices.ContainsFunc(u.ops, func(op state.Op) bool { return l.Flush.Meets(&op) })
		if unjoined || slices.ContainsFunc(u.claims, func(c *claim) bool { return l.Flush.Covers([]byte(c.queue.key)) }) {
			held = append(held, l)
		}
	}
	return held
}

// waitAfterFlushes is Wait for a turn that has found flushes ahead.
func (u *Turn) waitAfterFlushes(flushes []*Lock, deadline time.Time, then func(error)) {
	u.table.Await(flushes, deadline, func(err error) {
		if unlessMoved(err) != nil {
			then(err)
			return
		}
		u.Wait(deadline, then)
	})
}
