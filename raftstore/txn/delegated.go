package txn

import (
	"context"
	"slices"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file finishes the delegated attempts of 0.4.0, whose second shard decided (docs/design/transactions.md).

// complete applies a StepComplete, and reports whether that found the home slot locked. If the shard
// has split, the other slots are resolved first, since a retry is answered once the home slot is (TX4).
func (c *Coordinator) complete(ctx context.Context, op state.Op, seen *versions) (held bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, finishTimeout)
	defer cancel()
	for parts := op.Step.Parts; ; {
		var first int
		res, err := c.opts.Shards.Apply(ctx, parts[len(parts)-1].Slot, func(arc shardmap.Arc) state.Op {
			step := *op.Step
			first = slices.IndexFunc(parts, func(p state.Part) bool { return p.Slot >= arc.From })
			if step.Parts = parts[first:]; first > 0 {
				step.Kind, step.Answer = state.StepResolve, state.Result{}
				return state.Op{Kind: state.OpStep, Step: &step}
			}
			return state.Op{Kind: state.OpStep, Step: &step, Request: op.Request}
		})
		switch {
		case err == nil:
			if seen.resolved(parts[first:], res); first == 0 {
				return res.Detail.Found, nil
			}
			parts = parts[:first]
		case kverr.KindOf(err) == kverr.Invalid || clock.Sleep(ctx, retryPause) != nil:
			return false, err
		}
	}
}
