package kvserver

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/txn"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
)

// This file hands transactions over several slots to the coordinator.

// Coordinator returns the coordinator of this node's transactions. The server's owner runs its recovery.
func (s *Server) Coordinator() *txn.Coordinator { return s.coordinator }

// LockMonitor returns the monitor from which the groups must get their lock tables.
func (s *Server) LockMonitor() *locks.Monitor { return s.lockMonitor }

// TxnStats describes the transactions that this node has coordinated, and what locks cost its requests.
type TxnStats struct {
	txn.Stats
	LockWaits    uint64 // times that a read, write or prepare waited for a lock
	LockTimeouts uint64 // of those, how many gave up
}

// TxnStats returns the current figures.
func (s *Server) TxnStats() TxnStats {
	stats := TxnStats{Stats: s.coordinator.Stats()}
	stats.LockWaits, stats.LockTimeouts = s.lockMonitor.Waits()
	return stats
}

// lockingOf returns how a transaction locks its keys.
func lockingOf(t *kvv1.Txn) state.Locking {
	return state.Locking{Shared: true, Reservation: t.GetReservation(), ReserveFor: t.GetReserveUs()}
}

// coordinate runs a batch that consists of one transaction over several slots. It counts as parked,
// which bounds its goroutine and makes Close wait for it.
func (s *Server) coordinate(b *writeBatch, t *kvv1.Txn) {
	if err := s.enterParked(b); err != nil {
		b.done(nil, 0, err)
		return
	}
	line := &b.write.Timeline
	line.Begun = line.Offset(time.Now())
	line.Synced = line.Begun // all its Raft rounds are reported as the wait for a quorum
	s.transactions.Go(func() {
		defer s.leaveParked()
		s.coordinator.RunChecked(s.life, homeShard{localShard{b.group, s.coordinator, s.credits}, b}, b.write.Ops[0], b.rangeCheck(t), b.write.Deadline, func(out txn.Outcome, err error) {
			s.unpark(b)
			a := &b.answers[0]
			a.VersionsLost = out.VersionsLost
			for _, v := range out.Versions {
				a.Versions = append(a.Versions, &kvv1.ArcVersion{Arc: &kvv1.Arc{From: uint32(v.Arc.From), To: uint32(v.Arc.To)}, Version: v.Version})
			}
			line.Confirmed = line.Offset(time.Now())
			b.done([]state.Result{out.Result}, 0, b.withoutLateRetry(b.blameQuota(&b.write.Ops[0], err)))
		})
	})
}
