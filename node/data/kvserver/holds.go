package kvserver

import (
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/eviction"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
)

// This file makes new writes wait for the holds on their keys (RG4), and before that for credit (QU9).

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
	b.credit = chargeFor(s.credits, b.group, b.write.Ops)
	hasCredit := b.credit.TryTake()
	if b.holder || redeems { // the writes that wait for it may have all the credit
		s.holds().Enter(&b.inFlight, b.write.Ops)
		b.start(t)
		return
	}
	if hasCredit && s.holds().TryEnter(&b.inFlight, b.write.Ops) {
		b.start(t)
		return
	}
	b.held = hasCredit
	b.lacksCredit = !hasCredit
	if err := s.enterParked(b); err != nil {
		b.done(nil, 0, err)
		return
	}
	limit := holds.MaxHold + eviction.MaxWait
	for _, index := range writes {
		limit = min(limit, time.Until(in.deadline(in.ops[index]))/2)
	}
	s.heldWrites.Store(b, b.requests())
	go s.awaitHolds(b, t, limit)
}

func (s *Server) awaitHolds(b *writeBatch, t *kvv1.Txn, limit time.Duration) {
	defer s.leaveParked()
	if b.lacksCredit { // first, because a hold has to wait for the writes that have passed it
		began := time.Now()
		b.credit.Take(s.life, limit)
		limit -= time.Since(began)
	}
	b.holdWait = s.holds().Await(&b.inFlight, b.write.Ops, min(limit, holds.MaxHold))
	s.heldWrites.Delete(b)
	s.unpark(b)
	b.held = false
	b.lacksCredit = false
	b.start(t)
}
