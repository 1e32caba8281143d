package kvserver

import (
	"context"
	"slices"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// This file is the entry for callers inside the node, whose operations must keep their order.

var (
	routings = sync.Pool{New: func() any { return new(routing) }}
	// portCaller is the caller of batches, whose operations carry their own request ids. It is never modified.
	portCaller = caller{port: true}
	bulkCaller = caller{port: true, bulk: true}
)

// BatchLen returns how many of the leading operations one call of ServeBatch takes, which is at least
// one. A batch has only reads or only writes, and both it and its answers are bounded. A transaction
// over several slots is a batch of its own.
//
// Nodes disagree on max-value-bytes while it changes. A batch is therefore built within the default
// limits too, and every node accepts such a batch.
func (s *Server) BatchLen(ops []*kvv1.Operation) int {
	sizes := s.sizes.Load()
	n := s.batchLen(ops, min(sizes.frame, defaultFrameBytes), max(sizes.storedValue, defaultValueBytes))
	return s.withinCredit(n, func(i int) *kvv1.Operation { return ops[i] })
}

// batchLen is BatchLen for a limit on the bytes of the batch, and a size that stored values may have.
func (s *Server) batchLen(ops []*kvv1.Operation, maxBytes, valueBytes int) int {
	var bytes, growing, returned int
	for i, op := range ops {
		bytes += requestBytes(op, 0)
		returned += min(ReturnedValues(op)*valueBytes, state.MaxTxnRead)
		if grows(op) {
			growing++
		}
		full := i == s.limits.MaxOpsPerFrame || bytes > maxBytes ||
			growing > replica.MaxGrowingOps || returned > s.limits.MaxInFlightBytes
		if i > 0 && (full || isRead(op) != isRead(ops[0]) || kvop.SpansSlots(op) || kvop.SpansSlots(ops[i-1])) {
			return i
		}
	}
	return len(ops)
}

func isRead(op *kvv1.Operation) bool { return op.Kind == kvv1.OperationKind_OPERATION_KIND_GET }

// ReturnedValues is how many stored values the answer to a write may contain.
func ReturnedValues(op *kvv1.Operation) (n int) {
	if op.WantPrevious {
		return 1
	}
	if op.Kind == kindCollection {
		return returnedElements(op.Value)
	}
	for _, leaves := range [][]*kvv1.Leaf{op.Txn.GetThen(), op.Txn.GetOtherwise()} {
		for _, l := range leaves {
			if l.GetWantPrevious() || l.GetKind() == kvv1.OperationKind_OPERATION_KIND_GET {
				n++
			} else if l.GetKind() == kindCollection {
				n += returnedElements(l.Value)
			}
		}
	}
	return n
}

// ServeBatch serves a batch, as delimited by BatchLen, on this node only, and returns the answers in
// the same order. It overwrites the ids of the operations.
//
// The writes of one shard go into one log entry in the given order, and its reads see one state. The
// call ends by the deadline, or a few seconds later for a transaction that has begun to commit, or when
// the server is closed; ctx only says who is calling.
func (s *Server) ServeBatch(ctx context.Context, ops []*kvv1.Operation, deadline time.Time) []*kvv1.Answer {
	answers, _ := s.serveBatch(ctx, &portCaller, ops, deadline, false)
	return answers
}

// ServeBulkBatch is ServeBatch for work that must not count in the Activity of clients.
func (s *Server) ServeBulkBatch(ctx context.Context, ops []*kvv1.Operation, deadline time.Time) []*kvv1.Answer {
	answers, _ := s.serveBatch(ctx, &bulkCaller, ops, deadline, false)
	return answers
}

// ServeCheapBatch is ServeBatch, but gives up early on reads that pass or return many elements. It then
// returns replica.ErrExpensive.
func (s *Server) ServeCheapBatch(ctx context.Context, ops []*kvv1.Operation, deadline time.Time) ([]*kvv1.Answer, error) {
	answers, expensive := s.serveBatch(ctx, &portCaller, ops, deadline, true)
	if expensive {
		return nil, replica.ErrExpensive
	}
	return answers, nil
}

func (s *Server) serveBatch(ctx context.Context, from *caller, ops []*kvv1.Operation, deadline time.Time, onlyCheap bool) (answers []*kvv1.Answer, expensive bool) {
	answers = make([]*kvv1.Answer, len(ops))
	charge, err := s.enterBatch(ops)
	if err != nil {
		return s.failRest(answers, ops, func(*kvv1.Operation) error { return err }), false
	}
	defer s.leaveUnary()
	defer s.memory.Adjust(-charge)
	for i, op := range ops {
		op.Id = uint64(i)
	}
	waiter := s.newWaiter(len(ops)) // every delivery answers at least one operation
	defer waiter.close()
	in := requestBatch{ops: ops, caller: from, arrived: time.Now(), responder: waiter, ordered: true, onlyCheap: onlyCheap}
	in.latest = workDeadline(in.arrived, deadline)
	if !isRead(ops[0]) {
		in.owner = s.ownerOf(ctx)
	}
	p := routings.Get().(*routing)
	s.groupByShard(ctx, p, in)
	if p.predatesMerge(ops) {
		p.redirectAll(ops)
	}
	if id := ops[0].RenewsReservation; id != 0 && len(p.shards) > 0 {
		p.shards[0].group.Locks().Renew(id)
	}
	p.admitAll()
	s.dispatch(p, in)
	p.reset()
	routings.Put(p)
	for open := len(ops); open > 0; {
		select {
		case d := <-waiter.deliveries:
			s.finish(d)
			for i := range d.answers {
				answers[d.answers[i].Id] = &d.answers[i]
			}
			open -= len(d.answers)
			expensive = expensive || d.expensive
		case <-s.life.Done():
			return s.failRest(answers, ops, s.cutOff), expensive
		}
	}
	return answers, expensive
}

// predatesMerge reports whether a replica here would divide a batch only because it has not applied a
// merge. The first operation has the epoch at which the sender saw all keys in one shard.
func (p *routing) predatesMerge(ops []*kvv1.Operation) bool {
	for i := range p.shards {
		record := &p.shards[i].record
		outside := func(op *kvv1.Operation) bool { return !record.Arc.Contains(shardmap.SlotOf(kvop.Key(op))) }
		if record.ArcEpoch < ops[0].ArcEpoch && slices.ContainsFunc(ops, outside) {
			return true
		}
		// The replica may also have applied the merge while the batch was being routed.
		missed := func(r refusal) bool { return kverr.KindOf(r.err) == kverr.NotLeader && record.Arc.Contains(r.slot) }
		if slices.ContainsFunc(p.refused, missed) {
			return true
		}
	}
	return false
}

// redirectAll refuses the operations that were routed to a replica, so that none overtakes another (X2).
func (p *routing) redirectAll(ops []*kvv1.Operation) {
	for i := range p.shards {
		t := &p.shards[i]
		err := kverr.New(kverr.NotLeader, "the replica of shard %d on this node has not applied a merge yet", t.shard)
		for _, index := range slices.Concat(t.writes, t.reads) {
			p.refuse(int(index), err, redirect{slot: shardmap.SlotOf(kvop.Key(ops[index]))})
		}
		t.writes, t.reads = t.writes[:0], t.reads[:0]
	}
}

// enterBatch admits a batch as one unary call, and returns the memory that it was charged.
func (s *Server) enterBatch(ops []*kvv1.Operation) (charge int, err error) {
	for _, op := range ops {
		charge += requestBytes(op, 0)
	}
	_, data := kvop.MeasureTxn(ops[0].Txn) // an operation that exceeds a frame is alone in its batch
	switch sizes := s.sizes.Load(); {
	case s.batchLen(ops, sizes.frame, min(sizes.MaxValueBytes, defaultValueBytes)) < len(ops):
		return 0, kverr.New(kverr.TooLarge, "the batch exceeds this node's limits; give all nodes the same --max-value-bytes")
	case data > sizes.frame && !kvop.HasCommand(ops[0]): // txnsize.CheckBulk bounds those
		return 0, kverr.New(kverr.TooLarge, "the transaction has %d bytes of keys and values; at most %d are allowed", data, sizes.frame)
	}
	if err := s.enterUnary(); err != nil {
		return 0, err
	}
	s.counters.frames.Add(1)
	s.counters.operations.Add(uint64(len(ops)))
	if !s.memory.Reserve(charge, 0) {
		s.leaveUnary()
		return 0, s.refuseForMemory()
	}
	return charge, nil
}

// cutOff is the error of an operation that a group still had when the server was closed (K5).
func (s *Server) cutOff(op *kvv1.Operation) error {
	if isRead(op) {
		return s.stopping()
	}
	return kverr.New(kverr.OutcomeUnknown, "the node stopped before the write was acknowledged")
}

func (s *Server) failRest(answers []*kvv1.Answer, ops []*kvv1.Operation, cause func(*kvv1.Operation) error) []*kvv1.Answer {
	for i, a := range answers {
		if a == nil {
			answers[i] = &kvv1.Answer{Error: s.failure(0, cause(ops[i]))}
		}
	}
	return answers
}

// ValueBytes returns the size of the values in an answer.
func ValueBytes(a *kvv1.Answer) int { return valueBytes(a) }
