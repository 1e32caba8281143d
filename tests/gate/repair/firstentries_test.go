package repair

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

func TestTheSystemShardIsRecoveredFromAReplicaThatMissedItsFirstEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var behind atomic.Value // the first follower that is offered entries
		dropEntries := func(to shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
			if m.GetGroup() == uint64(shardmap.SystemShard) && len(m.GetAppend().GetEntries()) > 0 {
				behind.CompareAndSwap(nil, to)
				if behind.Load() == to {
					return
				}
			}
			send(m)
		}
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Intercept: func(int) transport.Intercept { return dropEntries }})
		time.Sleep(5 * time.Second) // it fetches the map from a peer
		for _, s := range c.Servers {
			if s.Node().Self().ID != behind.Load() {
				s.Crash(0, nodetest.Rand(1))
			}
		}
		time.Sleep(20 * time.Second)

		survivor := c.Running()[0]
		for _, shard := range []shardmap.ShardID{shardmap.SystemShard, 2} {
			found, err := c.RecoverShard(t, survivor, shard, 0)
			if err == nil {
				_, err = c.RecoverShard(t, survivor, shard, found.GetBest())
			}
			if err != nil {
				t.Fatalf("shard %d: %v", shard, err)
			}
		}
		time.Sleep(time.Second)
		status, err := c.Client(t, survivor.Index).ClusterStatus(t.Context(), &adminv1.ClusterStatusRequest{})
		if err != nil || len(status.GetShards()) != 2 {
			t.Fatalf("the status is %v: %v", status, err)
		}
		for _, s := range status.GetShards() {
			if len(s.GetRecord().GetReplicas()) != 1 {
				t.Errorf("the map does not show the recovery: %v", s.GetRecord())
			}
		}
	})
}
