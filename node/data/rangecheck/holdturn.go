package rangecheck

import (
	"context"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/data/turns"
	"github.com/ringfort/ringfort/raftstore/txn/holds"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has all holds of a user take their turns in one node's queue, whichever node they have asked
// (docs/design/snapshots.md). If nodes disagree about that node, rivals may conflict, but they never wait for each other in a cycle.

// awaitTurn uses the first node that can serve it, in an order that depends only on the user.
func (c *Checker) awaitTurn(ctx context.Context, req *kvv1.HoldRequest, r *holds.Request) (end func(), err error) {
	nodes := c.opts.Map().Nodes()
	first := int(shardmap.SlotOf([]byte(req.OnBehalfOf))) % max(len(nodes), 1)
	for _, node := range slices.Concat(nodes[first:], nodes[:first]) {
		if c.opts.SlowNode != nil && c.opts.SlowNode(node.ID) {
			continue
		}
		if node.ID == c.opts.Self {
			break
		}
		end, err := c.awaitTurnOnPeer(ctx, node.ID, req)
		if err == nil || ctx.Err() != nil || kverr.KindOf(err) == kverr.Overloaded {
			return end, err
		}
	}
	return c.queue.Await(ctx, r)
}

func (c *Checker) awaitTurnOnPeer(ctx context.Context, node shardmap.NodeID, req *kvv1.HoldRequest) (end func(), err error) {
	return turns.AwaitRemote(ctx, c.opts.Leaders, node, func(ctx context.Context) (peerv1.RangeChecks_TakeTurnClient, error) {
		peer, err := c.peer(ctx, node)
		if err != nil {
			return nil, err
		}
		return peer.TakeTurn(ctx, &peerv1.TakeTurnRequest{Hold: req, Node: string(c.opts.Self)})
	})
}

// TakeTurn implements peerv1.RangeChecksServer.
func (p peerService) TakeTurn(req *peerv1.TakeTurnRequest, rpc peerv1.RangeChecks_TakeTurnServer) error {
	if len(req.GetHold().GetRanges()) == 0 {
		return kverr.New(kverr.Invalid, "the hold has no ranges")
	}
	ctx, cancel := context.WithCancel(rpc.Context())
	defer cancel()
	// A paused node would keep its turn, and its rivals would wait until its connection breaks.
	defer p.checker.opts.Leaders.Watch(leadersearch.Target{Node: shardmap.NodeID(req.Node)}, cancel)()
	grant := func() error { return rpc.Send(new(kvv1.HoldResponse)) }
	return p.checker.queue.Serve(ctx, holdRequestOf(req.Hold), turns.NoLimit, grant)
}
