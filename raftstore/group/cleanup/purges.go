package cleanup

import (
	"time"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// This file paces the purges of collections that still exist. A purge reads the whole collection, so those
// with little to gain share one step in each Interval.

const purgeWeight = 4 * collectionWeight

// offer adds the operation for a marker that is due, unless it is a purge that has to wait.
func (f *finder) offer(s Shard, slot shardmap.Slot, g *state.Garbage, p *proposal) error {
	if g.Due != 0 {
		p.add(g)
		return nil
	}
	head, err := g.Head(f.store, slot)
	lazy := head.NeedsPurge() && head.PurgeCanWait() && !s.Urgent
	switch {
	case err != nil:
		return err
	case head.ID != g.ID:
		p.add(g)
	case lazy && s.Time < f.lazyPurgeAt, f.queueIfLocked(g.Op()):
		f.note(slot, g.Due)
	default:
		p.ops, p.weight = append(p.ops, g.Op()), p.weight+purgeWeight
		if lazy {
			f.lazyPurgeAt = s.Time + uint64(auditStep.Microseconds())
		}
	}
	return nil
}

// queueIfLocked has the step of a purge wait for its turn if its key is locked (TX9), and reports that.
func (r *Replica) queueIfLocked(op state.Op) bool {
	write := []state.Op{{Kind: state.OpDelete, Key: op.Key}} // an OpReclaim conflicts with no lock
	if !r.env.Locks.Busy() || len(r.env.Locks.Holders(write)) == 0 {
		return false
	}
	r.env.Locks.QueueRemoval(string(op.Key), func(done func()) {
		r.env.Propose(&replica.Write{
			Ops: []state.Op{op}, Deadline: time.Now().Add(proposalTimeout),
			Done: func([]state.Result, uint64, error) { done() },
		})
	})
	return true
}
