package kvserver

import (
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/eviction"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/txn"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// This file is a shard leader's part in two-phase commit: it applies one step.

// ServeStep applies an encoded step for a coordinator on another node. Only nodes may call it: the
// coordinator has authorized the transaction.
func (s *Server) ServeStep(ctx context.Context, request *peerv1.StepRequest) *peerv1.StepResponse {
	op, err := state.DecodeStep(request.GetStep())
	if err != nil {
		return &peerv1.StepResponse{Error: s.failure(0, kverr.New(kverr.Invalid, "%v", err))}
	}
	if op.Txn != nil {
		op.Txn.RefuseOutdated, op.Prepaid = request.GetRefuseOutdated(), request.GetPrepaid()
	}
	if err := s.enterUnary(); err != nil {
		return &peerv1.StepResponse{Error: s.failure(0, err)}
	}
	defer s.leaveUnary()
	timeLeft := min(request.GetTimeLeftUs(), uint64(DefaultTimeLeft.Microseconds()))
	ctx, cancel := context.WithTimeout(ctx, time.Duration(timeLeft)*time.Microsecond)
	defer s.untilCut(cancel)()
	res, refusal := s.applyStep(ctx, op)
	if refusal != nil {
		return &peerv1.StepResponse{Error: refusal.Error, Record: refusal.Record, Leader: refusal.Leader}
	}
	return &peerv1.StepResponse{Result: res.AppendTo(nil)}
}

// applyStep applies a step on this node. A refusal says where to go instead.
func (s *Server) applyStep(ctx context.Context, op state.Op) (res state.Result, refusal *kvv1.Answer) {
	to := redirect{slot: op.StepSlot()}
	var err error
	if group, here := s.opts.Shards.LocalFor(to.slot); here {
		to.shard = group.Record().Shard
		if res, err = (localShard{group, s.coordinator, s.credits}).Apply(ctx, op); err == nil {
			return res, nil
		}
	} else {
		err = kverr.New(kverr.NotLeader, "slot %d has no replica on this node", to.slot)
	}
	to.answer = &kvv1.Answer{Error: s.failure(to.shard, err)}
	s.fillRedirect(&to)
	return res, to.answer
}

// localShard implements txn.Shard.
type localShard struct {
	group       Group
	coordinator *txn.Coordinator
	credits     *eviction.Credits
}

// Arc implements txn.Shard.
func (l localShard) Arc() shardmap.Arc { return l.group.Record().Arc }

// Apply implements txn.Shard. ctx must have a deadline.
func (l localShard) Apply(ctx context.Context, op state.Op) (state.Result, error) {
	if _, err := l.checkCached(&op); err != nil {
		return state.Result{}, err
	}
	table, ops := l.group.Locks(), []state.Op{op}
	credit := chargeFor(l.credits, l.group, ops)
	defer credit.Settle()
	credit.TryTake() // the coordinator has waited for credit, so this only makes the node measure sooner
	turn, queues := table.NewTurn(ops), table.MustQueue(ops)
	if queues && op.Step.Kind == state.StepTryPrepare {
		if !turn.Try() { // TX3
			turn.End(nil)
			return state.Result{Verdict: state.Aborted, Detail: &state.Detail{Step: &state.StepResult{Arc: l.Arc()}}}, nil
		}
		queues = false
	}
	res, err := l.applyInTurn(ctx, op, turn, queues)
	turn.End([]state.Result{res})
	switch op.Step.Kind {
	case state.StepCommit, state.StepAbort, state.StepResolve:
		table.Decided(op.Step)
	}
	return res, err
}

// applyInTurn keeps the step's turn while it waits for cache leases, or new locks and new leases could
// block it alternately.
func (l localShard) applyInTurn(ctx context.Context, op state.Op, turn *locks.Turn, queues bool) (state.Result, error) {
	for ; ; queues = false {
		res, err := l.propose(ctx, op, turn, queues)
		switch {
		case err != nil:
			return state.Result{}, err
		case res.Verdict == state.WrongShard, res.Verdict == state.Superseded, res.Verdict == state.LocksFull,
			res.Verdict == state.NoSpace, res.Verdict == state.Faulted, res.Verdict == state.Unindexed,
			res.Verdict == state.NotPrimary, res.Verdict == state.Restoring:
			return state.Result{}, kvop.Refusal(&res, &op)
		case res.Verdict != replica.Blocked:
			return res, nil
		}
		if leases := l.group.Leases(); leases != nil && leases.Wait(ctx, &op) != nil {
			return state.Result{}, kverr.New(kverr.Overloaded, "the transaction is waiting for cache leases on its keys; kvctl cache shows the holders")
		}
	}
}

// propose proposes a step until it meets no lock. If queues is set, even its first proposal waits for
// its turn.
func (l localShard) propose(ctx context.Context, op state.Op, turn *locks.Turn, queues bool) (state.Result, error) {
	type outcome struct {
		res state.Result
		err error
	}
	done := make(chan outcome, 1)
	deadline, _ := ctx.Deadline()
	w := &replica.Write{Ops: []state.Op{op}, Deadline: workDeadline(time.Now(), deadline)}
	w.Lazy = op.Step.Kind == state.StepForget // the client already has its answer
	// On a hot key, the entry that the step waits behind often replaces a version.
	if refusesOutdated(&op) {
		w.Check = func() error {
			_, err := l.checkCached(&op)
			return err
		}
	}
	again := func(err error) {
		switch {
		case err != nil:
			done <- outcome{err: err}
		case ctx.Err() != nil || time.Now().After(w.Deadline):
			done <- outcome{err: errTimeOver}
		default:
			l.group.Propose(w)
		}
	}
	afterWait := func(err error) {
		if err != nil {
			again(err)
			return
		}
		l.checkApplied(&op, w.Deadline, again)
	}
	w.Done = func(results []state.Result, _ uint64, err error) {
		switch {
		case err != nil:
			done <- outcome{err: err}
		case results[0].Verdict == state.Locked:
			turn.Wait(w.Deadline, afterWait)
		case results[0].Verdict == state.Busy: // its entry had no budget left
			again(nil)
		default:
			done <- outcome{res: results[0]}
		}
	}
	if queues {
		turn.Wait(w.Deadline, afterWait)
	} else {
		again(nil)
	}
	select {
	case o := <-done:
		return o.res, o.err
	case <-ctx.Done():
	}
	select { // both were ready: the answer is worth more
	case o := <-done:
		return o.res, o.err
	default:
		return state.Result{}, kverr.New(kverr.OutcomeUnknown, "shard %d did not acknowledge the step in time", l.group.Record().Shard)
	}
}

// decodeStepResponse is the inverse of what ServeStep returns.
func decodeStepResponse(r *peerv1.StepResponse) (state.Result, *kvv1.Answer) {
	if r.Error != nil {
		return state.Result{}, &kvv1.Answer{Error: r.Error, Record: r.Record, Leader: r.Leader}
	}
	res, err := state.DecodeResult(r.Result)
	if err != nil {
		return state.Result{}, &kvv1.Answer{Error: wire.ErrorToProto(kverr.New(kverr.OutcomeUnknown, "%v", err))}
	}
	return res, nil
}
