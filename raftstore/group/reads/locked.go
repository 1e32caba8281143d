package reads

import (
	"errors"

	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
)

// This file makes linearizable reads wait for the transactions that may write their keys (TX5).

// awaitsWriters reports whether a read whose index is applied has to wait, or was refused. It waits only
// for the locks that it finds now. A later one belongs to a transaction that is decided after the read
// began, so the read can be ordered before it.
func (rd *Reader) awaitsWriters(c *readCall) bool {
	if c.Level != replica.Linearizable || c.checked {
		return false
	}
	c.taken = rd.applied.Locks().Taken()
	var writers []*locks.Lock
	for stable := false; !stable; {
		before := rd.applied.Current()
		if writers = nil; rd.applied.Locks().Busy() {
			if !c.move(phaseWaiting, phaseBusy) {
				return true
			}
			writers = rd.writersOf(c.Read)
			if !rd.putBack(c) {
				return true
			}
		}
		c.arc, stable = before.Record.Arc, rd.applied.Current().Record.ArcEpoch == before.Record.ArcEpoch
	}
	if c.checked = true; len(writers) > 0 {
		rd.runAfter(c, writers)
	}
	return len(writers) > 0
}

// lockedMeanwhile reports whether the state at an index may have a lock on the read's keys that it has
// not waited for.
func (rd *Reader) lockedMeanwhile(c *readCall, index uint64) bool {
	if !c.checked {
		return false
	}
	// The table may still lack the locks of that index. Only on the leader do their transactions wait for it.
	if index > rd.applied.Current().Index {
		t := rd.role.Leadership()
		if term, leads := rd.role.Leading(); !leads || t == nil || t.Term != term || !t.Ready() {
			return true
		}
	}
	return rd.applied.Locks().TakenSince(c.taken, c.Keys)
}

func (rd *Reader) writersOf(r *replica.Read) []*locks.Lock {
	if r.Range != nil {
		return rd.applied.Locks().WritersIn(r.Range.From, r.Range.To)
	}
	return rd.applied.Locks().Writers(r.Keys...)
}

// runAfter runs a waiting read again when some locks have ended.
func (rd *Reader) runAfter(c *readCall, held []*locks.Lock) {
	rd.applied.Locks().Await(held, c.Deadline, func(err error) {
		if errors.Is(err, locks.ErrMoved) {
			c.checked = false
		} else if err != nil {
			rd.drop(c, err)
			return
		}
		rd.run([]*readCall{c})
	})
}
