package raftstore

import (
	"errors"

	"github.com/ringfort/ringfort/raftstore/locks"
	"github.com/ringfort/ringfort/raftstore/replica"
)

// This file makes linearizable reads wait for the transactions that may write their keys (TX5).

// Locks returns the replica's table of transaction locks.
func (g *Group) Locks() *locks.Table { return g.locks }

// awaitsWriters reports whether a read whose index is applied has to wait, or was refused. It waits only
// for the locks that it finds now. A later one belongs to a transaction that is decided after the read
// began, so the read can be ordered before it.
func (g *Group) awaitsWriters(c *readCall) bool {
	if c.Level != replica.Linearizable || c.checked {
		return false
	}
	var writers []*locks.Lock
	for stable := false; !stable; {
		before := g.applied.Load()
		if writers = nil; g.locks.Busy() {
			if !c.move(phaseWaiting, phaseBusy) {
				return true
			}
			writers = g.writersOf(c.Read)
			if !g.putBack(c) {
				return true
			}
		}
		c.arc, stable = before.record.Arc, g.applied.Load().record.ArcEpoch == before.record.ArcEpoch
	}
	if c.checked = true; len(writers) > 0 {
		g.runAfter(c, writers)
	}
	return len(writers) > 0
}

func (g *Group) writersOf(r *replica.Read) []*locks.Lock {
	if r.Range != nil {
		return g.locks.WritersIn(r.Range.From, r.Range.To)
	}
	return g.locks.Writers(r.Keys...)
}

// runAfter runs a waiting read again when some locks have ended.
func (g *Group) runAfter(c *readCall, held []*locks.Lock) {
	g.locks.Await(held, c.Deadline, func(err error) {
		if errors.Is(err, locks.ErrMoved) {
			c.checked = false
		} else if err != nil {
			g.drop(c, err)
			return
		}
		g.run([]*readCall{c})
	})
}

// CachedVersion returns the applied version of a key, if this replica leads and has it in memory.
func (g *Group) CachedVersion(key []byte) (version uint64, known bool) {
	if !g.serves() {
		return 0, false
	}
	v, known := g.rows.Get(g.applied.Load().index, key)
	return v.Version, known
}
