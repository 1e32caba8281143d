package kvserver

import (
	"context"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/node/data/rangecheck"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/txn"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
)

// This file admits the checks and holds of clients, scans and transactions. Package rangecheck runs them.

const (
	// maxHoldStreams bounds the holds that are in effect or wait for their turn here.
	maxHoldStreams = 4096
	// holdOverhead is about the memory of such a call without its ranges.
	holdOverhead = 16 << 10
)

var (
	errRangeLocked = kverr.New(kverr.Overloaded, "a key in a compared range is locked by another transaction, or has expired and is about to be removed")
	errRangeTooOld = kverr.New(kverr.Compacted, "not applied: the change history does not show whether a compared range has changed; read it again")
)

func (s *Server) newChecker() *rangecheck.Checker {
	o := &s.opts
	return rangecheck.New(rangecheck.Options{
		Self: o.Self, ClusterID: o.ClusterID, Map: o.Shards.Map, Leaders: s.leaders, CurrentReplicas: o.CurrentReplicas,
		NodeView: o.NodeView, History: o.History, Holds: s.holds(), Connect: o.Connect, SlowNode: o.SlowNode,
	})
}

// RangeChecks returns the node's checker.
func (s *Server) RangeChecks() *rangecheck.Checker { return s.checker }

// admitRanges validates the ranges of a transaction, which may be nil.
func (s *Server) admitRanges(t *kvv1.Txn) error {
	if !kvop.HasRanges(t) {
		return nil
	}
	return kvop.CheckRanges(t)
}

func (s *Server) authorizeKeyRange(ctx context.Context, r *kvv1.KeyRange) error {
	return s.authorizeRange(database.With(ctx, database.Number(r.Database)), VerbScan, r.From, r.To)
}

// admitCall validates, authorizes and charges the ranges of a check or a hold, and returns their memory.
func (s *Server) admitCall(ctx context.Context, ranges []*kvv1.KeyRange, withVersions bool) (memory int, err error) {
	if s.opts.Shards.Map() == nil {
		return 0, ErrNotInitialized
	}
	if len(ranges) == 0 || len(ranges) > txnsize.MaxParts {
		return 0, kverr.New(kverr.Invalid, "the call needs 1 to %d ranges, not %d", txnsize.MaxParts, len(ranges))
	}
	for _, r := range ranges {
		r.Database = uint32(database.From(ctx))
		if err := kvop.CheckRange(r, withVersions); err != nil {
			return 0, err
		}
		if err := s.authorizeKeyRange(ctx, r); err != nil {
			return 0, err
		}
		parts, bytes := kvop.MeasureRange(r)
		parts += len(r.FirstExpirations)
		memory += 2 * (parts*arcOverhead + bytes) // the message and its conversion
	}
	s.usage(ctx).Charge(userlimit.Cost{Requests: min(len(ranges), keyrange.FewRanges+len(ranges)/keyrange.FewRanges) - 1})
	return memory, nil
}

type checksService struct {
	kvv1.UnimplementedChecksServer
	server *Server
}

// Checks returns the server's implementation of kv.v1.Checks.
func (s *Server) Checks() kvv1.ChecksServer { return checksService{server: s} }

// Check implements kvv1.ChecksServer.
func (r checksService) Check(ctx context.Context, req *kvv1.CheckRequest) (*kvv1.CheckResponse, error) {
	response, err := r.server.serveCheck(ctx, req)
	return response, wire.StatusFromError(err)
}

func (s *Server) serveCheck(ctx context.Context, req *kvv1.CheckRequest) (*kvv1.CheckResponse, error) {
	bytes, err := s.admitCall(ctx, req.Ranges, true)
	if err != nil {
		return nil, err
	}
	if err := s.enterUnary(); err != nil {
		return nil, err
	}
	defer s.leaveUnary()
	memory := s.usage(ctx).Memory(s.memory)
	if !memory.Reserve(bytes, 0) {
		return nil, memory.Refusal()
	}
	defer memory.Adjust(-bytes)
	ctx, cancel := context.WithTimeout(ctx, DefaultTimeLeft)
	defer s.untilCut(cancel)()

	check := rangecheck.Request{LockWait: locks.MaxWait}
	for _, r := range req.Ranges {
		check.Conditions = append(check.Conditions, rangecheck.ConditionOf(&kvv1.Compare{Range: r}))
	}
	if check.WindowSlots, check.Until, err = slotsAndVersions(req.WindowSlots, req.Window); err != nil {
		return nil, err
	}
	res, err := s.checker.Check(ctx, check)
	s.usage(ctx).Charge(userlimit.Cost{Bytes: res.HistoryBytes})
	return res.Proto(), err
}

// Hold implements kvv1.ChecksServer.
func (r checksService) Hold(req *kvv1.HoldRequest, rpc kvv1.Checks_HoldServer) error {
	s := r.server
	return s.serveStream(rpc.Context(), holdStream, maxHoldStreams, func(call *serverStream) error {
		bytes, err := s.admitCall(call.ctx, req.Ranges, false)
		if err != nil {
			return err
		}
		if len(req.Writes) > keyrange.MaxHoldWrites {
			return kverr.New(kverr.Invalid, "a hold can name at most %d writes, not %d; send a sample of them", keyrange.MaxHoldWrites, len(req.Writes))
		}
		for _, key := range req.Writes {
			bytes += 2 * (arcOverhead + len(key))
		}
		if s.opts.ActingUser != nil {
			if req.OnBehalfOf, err = s.opts.ActingUser(call.ctx, req.OnBehalfOf); err != nil {
				return err
			}
		}
		if s.opts.OnlyReads != nil && s.opts.OnlyReads(call.ctx) {
			req.Id = 0 // so it shares the budget of all readers
		}
		if err := call.setMemory(holdOverhead + bytes); err != nil {
			return err
		}
		return s.checker.Hold(call.ctx, req, func() error {
			return call.guardSend(func() error { return rpc.Send(new(kvv1.HoldResponse)) })
		})
	})
}

// checkNow saves a consistent scan the call of Check. It returns nil if it has not checked.
func (n *nodeScan) checkNow(r *kvv1.NodeScanRequest, view *replica.NodeViewInfo) (*kvv1.CheckResponse, error) {
	s := n.call.server
	wanted := r.ForCheck && r.CheckNow && n.read.Level == replica.Linearizable
	if !wanted || len(n.read.Slots) > 1 || len(view.Refused) > 0 {
		return nil, nil
	}
	if view.OneMoment {
		return &kvv1.CheckResponse{Verdict: rangecheck.Unchanged}, nil
	}
	keys := keyrange.Range{Database: database.From(n.call.ctx), From: string(r.From), To: string(r.To), Slots: n.read.Slots[0]}
	res, err := s.checker.CheckView(n.call.ctx, keys, view)
	return res.Proto(), err
}

// rangeCheck returns the check of the batch's transaction, or nil if that has no ranges.
func (b *writeBatch) rangeCheck(t *kvv1.Txn) txn.RangeCheck {
	if !kvop.HasRanges(t) {
		return nil
	}
	return func(ctx context.Context, attempt state.AttemptID, lockWait time.Duration) (failed int, err error) {
		req, began := rangecheck.Request{Attempt: attempt, LockWait: lockWait}, time.Now()
		req.Shared = rangecheck.SharedVersionsOf(t)
		req.FindsExpired = !t.Optimistic // Update and scripts always name the first expirations
		var numbers []int
		for i, c := range t.Compares {
			if kvop.IsRange(c) {
				req.Conditions, numbers = append(req.Conditions, rangecheck.ConditionOf(c)), append(numbers, i+1)
			}
		}
		res, err := b.server.checker.Check(ctx, req)
		b.checkTime += time.Since(began)
		b.chargeRewritten(&b.answers[0], &b.write.Ops[0], res.HistoryBytes)
		switch {
		case err != nil, res.Verdict == rangecheck.Unchanged:
			return 0, err
		case res.Verdict == rangecheck.Changed, t.Optimistic:
			return numbers[res.Condition], nil
		case res.Verdict == rangecheck.Locked:
			return 0, errRangeLocked
		case req.Conditions[res.Condition].Empty: // a retry looks at the keys again
			return 0, kverr.New(kverr.Unavailable, "the change history was lost while a range was being checked")
		}
		return 0, errRangeTooOld
	}
}
