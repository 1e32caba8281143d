package reads

import "github.com/ringfort/ringfort/raftstore/state/replica"

// leaseCovers reports whether a read that has just arrived needs no round.
func (rd *Reader) leaseCovers(r *replica.Read) bool {
	if !r.AllowLease || r.Level != replica.Linearizable || !rd.role.MayLease() {
		return false
	}
	t := rd.role.Leadership()
	if t == nil {
		return false
	}
	valid, renew := t.LeaderLease.Check(rd.shared.Clock.Boot())
	if renew {
		rd.shared.rounds.Enqueue((*roundGroup)(rd))
	}
	return valid && !t.LeaderLease.Writes.InFlight(r.Keys)
}

// runLeased runs an admitted read that the lease covers. If the row cache has its keys, it is usually
// answered on the caller's goroutine.
func (rd *Reader) runLeased(c *readCall) {
	if index := rd.role.Raft().CommitIndex(); index > rd.applied.Current().Index { // R2
		rd.release(index, []*readCall{c})
		return
	}
	noteConfirmed(c)
	if !rd.awaitsWriters(c) && !rd.answerCached(c) {
		rd.shared.workers.submit(readTask{rd, []*readCall{c}})
	}
}
