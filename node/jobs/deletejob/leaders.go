package deletejob

import (
	"context"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/leadersearch"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// electionTime is how long a call waits for a shard to have a leader.
const electionTime = 4 * time.Second

// Leaders reaches the leaders of shards, including this node.
type Leaders struct {
	Map     func() *shardmap.Map
	Tracker *leadersearch.Tracker
	Pool    *peers.Pool
}

// call calls the leader of a slot. It retries only what has certainly had no effect.
func (l Leaders) call(ctx context.Context, slot shardmap.Slot, retryFor time.Duration, send func(context.Context, peerv1.DeleteJobsClient) error) error {
	request := leadersearch.Request{Shard: leadersearch.OwnerOf(slot, l.Map), RetryFor: retryFor}
	return l.Tracker.Call(ctx, request, func(ctx context.Context, node shardmap.NodeID) error {
		return send(ctx, peerv1.NewDeleteJobsClient(l.Pool.To(node, peers.ChangeTimeout, wire.MaybeSent)))
	})
}

// leaderTimeout returns how long to look for a leader. It leaves time for a refusal to reach the caller, who
// would otherwise not know whether a job has started.
func leaderTimeout(ctx context.Context) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(electionTime, time.Until(deadline)/2)
	}
	return electionTime
}

func checkCluster(m *shardmap.Map, cluster string) error {
	switch {
	case m == nil:
		return kverr.New(kverr.NotInitialized, "this node has not joined a cluster; use another node")
	case m.ClusterID() != cluster:
		return kverr.New(kverr.WrongCluster, "this node belongs to cluster %s, not %s", m.ClusterID(), cluster)
	}
	return nil
}

// PeerService implements peerv1.DeleteJobsServer.
type PeerService struct {
	peerv1.UnsafeDeleteJobsServer
	*Coordinator
	*Worker
}
