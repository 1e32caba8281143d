package peers

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/shardmap"
)

// drainTime lets the calls on a discarded connection end, because their answers tell the status who
// has taken the address.
const drainTime = 250 * time.Millisecond

// Verify discards a node's connection if it leads to anybody else, so that the next use resolves the
// address again. Call it after a refusal that could have that cause. The right node may refuse too,
// for example while it joins, and then its calls and streams must not be interrupted.
func (p *Pool) Verify(ctx context.Context, id shardmap.NodeID) {
	conn, err := p.Conn(ctx, id)
	if err != nil {
		return
	}
	// Every release answers this call with its ID, also before it belongs to a cluster.
	answer, err := peerv1.NewPeerClient(conn).StoredPlan(ctx, &peerv1.StoredPlanRequest{})
	unanswered := status.Code(err) == codes.Unavailable || ctx.Err() != nil // gRPC replaces a dead connection
	if answer.GetNodeId() == string(id) || unanswered {
		return
	}
	p.mu.Lock()
	if p.conns[id].conn == conn {
		delete(p.conns, id)
	}
	p.mu.Unlock()
	_ = clock.Sleep(ctx, drainTime)
	_ = conn.Close() // It fails only if it is closed already.
}
