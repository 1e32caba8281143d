package peers

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// redialPause keeps a busy node from dialing a wrong address for every request.
	redialPause = 250 * time.Millisecond
	// drainTime lets the calls on a discarded connection end, because their answers tell the status who
	// has taken the address.
	drainTime = 250 * time.Millisecond
)

// verify asks who is at the other end after each dial, until ctx ends. If that is anybody but the node,
// it discards the connection, so that the next use resolves the address again.
func (p *Pool) verify(ctx context.Context, id shardmap.NodeID, conn *grpc.ClientConn, dialed <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-dialed:
		}
		// Every release answers this call with its ID, also before it belongs to a cluster.
		answer, err := peerv1.NewPeerClient(conn).StoredPlan(ctx, &peerv1.StoredPlanRequest{}, grpc.WaitForReady(true))
		disconnected := status.Code(err) == codes.Unavailable
		if answer.GetNodeId() != string(id) && !disconnected {
			p.discard(ctx, id, conn)
			return
		}
	}
}

// discard does not pause once ctx has ended.
func (p *Pool) discard(ctx context.Context, id shardmap.NodeID, conn *grpc.ClientConn) {
	_ = clock.Sleep(ctx, redialPause)
	p.mu.Lock()
	if p.conns[id].conn == conn {
		delete(p.conns, id)
	}
	p.mu.Unlock()
	_ = clock.Sleep(ctx, drainTime)
	_ = conn.Close() // It fails only if it is closed already.
}
