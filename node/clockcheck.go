package node

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/node/status/clockcheck"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// checkClock uses confirmations without questions, which nodes of all releases answer with their time.
func (n *Node) checkClock(ctx context.Context) {
	n.clockCheck.Run(ctx, clockcheck.Options{
		Self: n.self.ID, Clock: n.deps.Clock, Logger: n.log,
		Members: func() []shardmap.Node { return n.maps.Map().Nodes() },
		Ask: func(peer shardmap.NodeID, timeout time.Duration, done func(uint64)) {
			n.network.Confirm(peer, nil, timeout, func(c transport.Confirmation, _ error) { done(c.WallMicros) })
		},
	})
}
