package kvserver

import (
	"context"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/data/rangecheck"
	"github.com/ringfort/ringfort/node/limits/userlimit"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
)

// This file has the checks and holds of the node's own ports, which have authorized the ranges.

// MaxHold is the longest life of a hold.
const MaxHold = holds.MaxHold

// Unchanged reports whether all ranges are known to be as they were at their versions.
func (s *Server) Unchanged(ctx context.Context, ranges []*kvv1.KeyRange) (bool, error) {
	check := rangecheck.Request{LockWait: locks.MaxWait}
	for _, r := range ranges {
		if err := kvop.CheckRange(r, true); err != nil {
			return false, err
		}
		cond := rangecheck.ConditionOf(&kvv1.Compare{Range: r})
		cond.FirstExpirations = nil // they concern only commits, because a reader's hold cannot delay them
		check.Conditions = append(check.Conditions, cond)
	}
	result, err := s.checker.Check(ctx, check)
	s.usage(ctx).Charge(userlimit.Cost{Bytes: result.HistoryBytes})
	return result.Verdict == rangecheck.Unchanged, err
}

// HoldRanges is rangecheck.Checker.Hold.
func (s *Server) HoldRanges(ctx context.Context, req *kvv1.HoldRequest, granted func() error) error {
	return s.checker.Hold(ctx, req, granted)
}
