package kvserver

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
)

// This file parks the writes that wait for cache leases (CL5) or for the locks of transactions, each by
// itself.

const (
	// maxParked bounds the parked writes of a node, most of which have a goroutine.
	maxParked = 16 << 10
	// parkedShare is the part of a stream's capacity that parked writes may take: an eighth. The rest
	// stays free for other writes, and so the stream's own acknowledgements are still read.
	parkedShare = 8
)

// parkedWrites counts the parked writes of one stream.
type parkedWrites struct{ ops, bytes atomic.Int64 }

// parkedLimit returns the part of a limit that is open to the batch. Transactions over several slots
// leave some of it to the writes that wait for them, such as the renewal of a lock that they compare.
// Writes that wait for a hold must not crowd out the others, least of all its holder. Those that wait for
// an eviction wait only briefly, but all writes of a busy cache may do so at once.
func (b *writeBatch) parkedLimit(limit int) int {
	if b.holder || b.lacksCredit {
		return limit * parkedShare / 2
	}
	if b.held {
		return limit / 2
	}
	if b.coordinated {
		return limit - limit/16
	}
	return limit
}

func isBlocked(r state.Result) bool { return r.Verdict == replica.Blocked || r.Verdict == state.Locked }

// proposeOrQueue keeps a batch that involves a reservation out of the log. Each of its operations gets
// a turn instead, which is granted at once if its own keys are free.
func (b *writeBatch) proposeOrQueue() {
	if b.group.Locks().MustQueue(b.write.Ops) {
		b.done(slices.Repeat([]state.Result{{Verdict: state.Locked}}, len(b.write.Ops)), 0, nil)
		return
	}
	b.group.Propose(&b.write)
}

// parkBlocked moves the blocked operations to batches of their own, and returns the rest. The write's
// slice keeps its length, since the group still accounts by it.
func (b *writeBatch) parkBlocked(results []state.Result) ([]state.Op, []state.Result) {
	ops, kept := b.write.Ops, 0
	if !slices.ContainsFunc(results, isBlocked) {
		return ops, results
	}
	for i := range ops {
		if !isBlocked(results[i]) {
			ops[kept], results[kept], b.answers[kept].Id = ops[i], results[i], b.answers[i].Id
			b.answers[kept].Timing = b.answers[i].Timing
			kept++
			continue
		}
		charge := min(b.charge, opOverhead+state.OpSize(&ops[i]))
		if kept == 0 && i == len(ops)-1 {
			charge = b.charge
		}
		b.charge -= charge
		b.kinds[writeOp(ops[i].Kind)]--
		b.server.park(b.single(i, charge, results[i].Verdict), results[i].Verdict)
	}
	b.answers = b.answers[:kept]
	return ops[:kept], results[:kept]
}

// single returns a batch with one operation of b.
func (b *writeBatch) single(i, charge int, why state.Verdict) *writeBatch {
	op := b.write.Ops[i]
	b.server.measures.batches.Add(1)
	one := &writeBatch{batch: b.batch, group: b.group, parked: b.parked}
	one.answers, one.charge = []kvv1.Answer{{Id: b.answers[i].Id, Timing: b.answers[i].Timing}}, charge
	one.kinds[writeOp(op.Kind)] = 1
	one.write = replica.Write{Ops: []state.Op{op}, Deadline: b.write.Deadline, Done: one.done}
	one.write.Timeline.Start = b.arrived
	if line := &b.write.Timeline; line.Begun != 0 && why == replica.Blocked { // it was blocked already while the entry of the others was under way
		one.leaseWait += time.Since(line.Start) - line.Begun
	}
	if b.deadlines != nil {
		one.write.Deadline = b.deadlines[i]
	}
	return one
}

// park proposes a blocked write, or an indivisible batch, again when the leases or locks on its keys have ended.
func (s *Server) park(b *writeBatch, why state.Verdict) {
	if err := s.enterParked(b); err != nil {
		b.done(nil, 0, err)
		return
	}
	s.holds().Enter(&b.inFlight, b.write.Ops)
	resume := func(err error) {
		defer s.leaveParked()
		s.unpark(b)
		if err != nil {
			b.done(nil, 0, b.withoutLateRetry(err))
			return
		}
		b.group.Propose(&b.write)
	}
	if why == replica.Blocked {
		go func() { resume(s.awaitLeases(b)) }()
		return
	}
	if time.Now().After(b.write.Deadline) {
		resume(kverr.New(kverr.Deadline, "the deadline expired while the write waited for transactions that lock its key"))
		return
	}
	if b.turn == nil {
		b.turn = b.group.Locks().NewTurn(b.write.Ops)
	}
	b.turn.Wait(b.write.Deadline, resume)
}

// withoutLateRetry asks for a pause beyond the deadline if a write has waited in vain for most of its
// time. A retry would hardly get further, and would be in doubt if the deadline passed meanwhile (TX14).
// Only a stream tells the caller's own deadline.
func (b *writeBatch) withoutLateRetry(err error) error {
	refusal, ok := errors.AsType[*kverr.Error](err)
	if !ok || refusal.Kind != kverr.Overloaded || b.parked == nil {
		return err
	}
	pause := time.Since(b.arrived) / 2
	if time.Until(b.write.Deadline) >= pause {
		return err
	}
	final := *refusal
	final.RetryAfter = max(final.RetryAfter, pause)
	return &final
}

func (s *Server) awaitLeases(b *writeBatch) error {
	table := b.group.Leases()
	if table == nil {
		return nil // the group says who leads now
	}
	ctx, cancel := context.WithDeadline(s.life, b.write.Deadline)
	defer cancel()
	s.leaseCounters.waiting.Add(1)
	defer s.leaseCounters.waiting.Add(-1)
	began := time.Now()
	var err error
	for i := 0; i < len(b.write.Ops) && err == nil; i++ {
		err = table.Wait(ctx, &b.write.Ops[i])
	}
	waited := time.Since(began)
	b.leaseWait += waited
	s.leaseCounters.blocked.Add(1)
	s.leaseCounters.blockedTime.Add(int64(waited))
	switch {
	case s.life.Err() != nil:
		return s.stopping()
	case err != nil:
		return kverr.New(kverr.Deadline, "the deadline expired while the write waited for cache leases on its key; kvctl cache shows the holders")
	}
	return nil
}

func (s *Server) enterParked(b *writeBatch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closing {
		return s.stopping()
	}
	if s.mu.parked >= b.parkedLimit(maxParked) || !s.reserveParked(b) {
		return &kverr.Error{Kind: kverr.Overloaded, RetryAfter: overflowRetry, Message: "too many writes are waiting for cache leases or transactions; retry shortly"}
	}
	s.mu.parked++
	return nil
}

// reserveParked charges a write to its stream's share. A unary write is charged to the node's memory
// once more, because it stays parked if its call is cancelled.
func (s *Server) reserveParked(b *writeBatch) bool {
	if b.parked == nil {
		return s.memory.Reserve(b.charge, 0)
	}
	ops, bytes := int(b.parked.ops.Add(1)), int(b.parked.bytes.Add(int64(b.charge)))
	// One write may exceed the bytes, or a steady flow of small transactions would starve a large one.
	maxOps, maxBytes := b.parkedLimit(s.limits.MaxInFlightOps/parkedShare), b.parkedLimit(s.limits.MaxInFlightBytes/parkedShare)
	if ops > 1 && (ops > maxOps || bytes-b.charge > maxBytes) {
		s.unpark(b)
		return false
	}
	return true
}

func (s *Server) unpark(b *writeBatch) {
	if b.parked == nil {
		s.memory.Adjust(-b.charge)
		return
	}
	b.parked.ops.Add(-1)
	b.parked.bytes.Add(-int64(b.charge))
}

func (s *Server) leaveParked() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.parked--
	s.closeIdleLocked()
}
