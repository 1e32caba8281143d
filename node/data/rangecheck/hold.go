package rangecheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/raftstore/state/kvop"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
	"github.com/ringfort/ringfort/shardmap"
)

// This file places a hold on all nodes, since any of them may coordinate a write in its ranges.

// maxDrain bounds the wait for earlier writes and for silent nodes, so that the holder has time left.
const maxDrain = holds.MaxHold / 2

// Hold waits for its turn, and calls granted once the hold is in effect. It returns when the hold has
// expired or ctx has ended. The request must name its user.
func (c *Checker) Hold(ctx context.Context, req *kvv1.HoldRequest, granted func() error) error {
	r := holdRequestOf(req)
	if err := c.opts.Holds.AwaitRest(ctx, r); err != nil {
		return err
	}
	endTurn, err := c.awaitTurn(ctx, req, r)
	if err != nil {
		return err
	}
	defer endTurn()
	for {
		began := time.Now()
		r.Usual = c.usage.Of(r)
		err := c.tryHold(ctx, req, r, granted)
		if err == nil {
			c.usage.Note(r, time.Since(began))
		}
		refusal, ok := errors.AsType[*kverr.Error](err)
		if !ok || refusal.Kind != kverr.Overloaded {
			return err
		}
		// The nodes that have accepted this try must also recover from it.
		if clock.Sleep(ctx, max(refusal.RetryAfter, holds.Recovery(time.Since(began)), time.Millisecond)) != nil {
			return err
		}
	}
}

// tryHold gives up as soon as a node refuses, but does without those that it cannot reach.
func (c *Checker) tryHold(ctx context.Context, req *kvv1.HoldRequest, r *holds.Request, granted func() error) error {
	var calls sync.WaitGroup
	defer calls.Wait()
	r.Placement = fmt.Sprintf("%s %d %d", c.opts.Self, time.Now().UnixNano(), c.placements.Add(1))
	h, err := c.opts.Holds.Place(r)
	if err != nil {
		return err
	}
	defer h.Release()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	type answer struct {
		node shardmap.NodeID
		err  error
	}
	forPeers := &kvv1.HoldRequest{
		Ranges: req.Ranges, Id: req.Id, OnBehalfOf: req.OnBehalfOf, DelaysExpiration: req.DelaysExpiration,
		UsualLengthUs: uint64(r.Usual.Length.Microseconds()), Rested: r.Usual.Rested, Placement: r.Placement,
	}
	nodes := c.opts.Map().Nodes()
	answers := make(chan answer, 2*len(nodes))
	var awaited []shardmap.NodeID
	for _, node := range nodes {
		if node.ID == c.opts.Self {
			continue
		}
		awaited = append(awaited, node.ID)
		// A silent node is asked too, but waiting for it would lengthen every hold.
		stop := c.opts.Leaders.Watch(leadersearch.Target{Node: node.ID}, func() { answers <- answer{node: node.ID} })
		calls.Go(func() {
			stream, err := c.holdOnPeer(ctx, node.ID, forPeers)
			stop()
			answers <- answer{node.ID, err}
			if err != nil {
				return
			}
			if _, err := stream.Recv(); err == nil {
				c.opts.Holds.Charge(forPeers.Placement)
			}
		})
		// A writer can wait at one node after another, so every node must count each delay (RG4).
		calls.Go(func() {
			select {
			case <-h.Charged():
				c.chargeOnPeer(ctx, node.ID, forPeers.Placement)
			case <-ctx.Done():
			}
		})
	}
	deadline := time.Now().Add(maxDrain)
	for late := time.After(maxDrain); len(awaited) > 0; {
		select {
		case a := <-answers:
			if kverr.KindOf(a.err) == kverr.Overloaded {
				return a.err
			}
			awaited = slices.DeleteFunc(awaited, func(node shardmap.NodeID) bool { return node == a.node })
		case <-late:
			awaited = nil
		}
	}
	return serveHold(ctx, h, deadline, granted)
}

func holdRequestOf(req *kvv1.HoldRequest) *holds.Request {
	ranges := make([]keyrange.Range, len(req.Ranges))
	for i, r := range req.Ranges {
		ranges[i] = kvop.RangeOf(r)
	}
	r := holds.NewRequest(req.OnBehalfOf, req.Id, ranges)
	r.SetWrites(req.Writes)
	r.DelaysExpiration = req.DelaysExpiration
	return r
}

// serveHold calls granted when the earlier writes have ended or at the deadline, and then waits for the
// end of the hold.
func serveHold(ctx context.Context, h *holds.Hold, deadline time.Time, granted func() error) error {
	select {
	case <-h.Drained():
	case <-time.After(time.Until(deadline)):
	case <-ctx.Done():
		return nil
	}
	if err := granted(); err != nil {
		return err
	}
	select {
	case <-h.Ended():
	case <-ctx.Done():
	}
	return nil
}
