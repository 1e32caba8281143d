package deletejob

import (
	"context"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/leadersearch"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// electionTime is how long a call waits for a shard to have a leader.
const electionTime = 4 * time.Second

// Leaders reaches the leaders of shards, including this node.
type Leaders struct {
	Map  func() *shardmap.Map
	Hint func(shardmap.ShardID) shardmap.LeaderHint
	Pool *peers.Pool
}

// route is the search for one leader. The zero value is ready to use.
type route struct {
	leadersearch.Search
	node  shardmap.NodeID // of the last attempt
	leads bool            // that node has answered as the leader, of which this one may have no hint
}

// of returns the next node to try for a slot.
func (l Leaders) of(slot shardmap.Slot, r *route) peerv1.DeleteJobsClient {
	if !r.leads {
		shard, _ := l.Map().Lookup(slot)
		r.node = r.Next(l.Hint(shard.Shard).Node, func() []shardmap.Replica { return shard.Replicas })
	}
	return peerv1.NewDeleteJobsClient(l.Pool.To(r.node, peers.ChangeTimeout, wire.MaybeSent))
}

// leaderless reports whether a call has had no effect, and another node may do better.
func leaderless(err error) bool {
	switch kverr.KindOf(err) {
	case kverr.NotLeader, kverr.WrongShard, kverr.Unavailable, kverr.Closed, kverr.NotInitialized, kverr.WrongCluster:
		return true
	}
	return false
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
