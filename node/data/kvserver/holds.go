package kvserver

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
)

// This file makes new writes wait for the holds on their keys (RG4).

func (s *Server) holds() *holds.Table { return s.lockMonitor.Holds() }

// separateHeld keeps the writes that have to wait from delaying the others, unless their order matters.
func (s *Server) separateHeld(writes []int32, in requestBatch) [2][]int32 {
	if len(writes) < 2 || in.ordered || !s.holds().Active() {
		return [2][]int32{writes}
	}
	var free, held []int32
	for _, index := range writes {
		if s.holds().Covers([]state.Op{kvop.Write(in.ops[index], state.RequestID{})}) {
			held = append(held, index)
		} else {
			free = append(free, index)
		}
	}
	return [2][]int32{free, held}
}

// startAfterHolds starts a batch with these writes. It leaves each of them at least half of its time.
func (s *Server) startAfterHolds(b *writeBatch, writes []int32, in requestBatch) {
	t := in.ops[writes[0]].Txn
	b.holder = b.coordinated && s.holds().Has(t.GetHold())
	b.inFlight.Optimistic, b.inFlight.Owner = b.coordinated && t.GetOptimistic(), in.owner
	redeems := len(writes) == 1 && t.GetReservation() != 0 && t.GetReserveUs() == 0 // a holder may be waiting for it
	if b.holder || redeems {
		s.holds().Enter(&b.inFlight, b.write.Ops)
		b.start(t)
		return
	}
	if s.holds().TryEnter(&b.inFlight, b.write.Ops) {
		b.start(t)
		return
	}
	b.held = true
	if err := s.enterParked(b); err != nil {
		b.done(nil, 0, err)
		return
	}
	limit := holds.MaxHold
	for _, index := range writes {
		limit = min(limit, time.Until(in.deadline(in.ops[index]))/2)
	}
	s.heldWrites.Store(b, b.requests())
	go s.awaitHolds(b, t, limit)
}

func (s *Server) awaitHolds(b *writeBatch, t *kvv1.Txn, limit time.Duration) {
	defer s.leaveParked()
	b.holdWait = s.holds().Await(&b.inFlight, b.write.Ops, limit)
	s.heldWrites.Delete(b)
	s.unpark(b)
	b.held = false
	b.start(t)
}
