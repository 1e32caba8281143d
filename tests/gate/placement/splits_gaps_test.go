package placement

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// A merge that is settled after a split would record one half of the split without the other.
func TestASplitSettlesAnOpenMergeFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cutOff atomic.Bool // shard 3 cannot be unfrozen, so the merge stays open
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: 2, Intercept: func(int) transport.Intercept {
			return func(_ shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
				if m.GetGroup() != 3 || !cutOff.Load() {
					send(m)
				}
			}
		}})
		c.BeginMerge(t, 2, 3)
		cutOff.Store(true)
		if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2}); err == nil || !strings.Contains(err.Error(), "earlier merge") {
			t.Fatalf("a split during an open merge: %v", err)
		}
		cutOff.Store(false)
		nodetest.Await(t, "the shard is split", func() bool {
			_, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2})
			return err == nil
		})
	})
}

func TestTheControllerFillsAGapInTheMap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: 1})
		g, _ := c.Leader(2).Node().Store().Group(2)
		parent := g.Record()
		child := shardmap.Record{Shard: 77, Arc: shardmap.Arc{From: 100, To: parent.Arc.To}, ArcEpoch: parent.ArcEpoch + 1, MemberEpoch: 1}
		for _, r := range parent.Replicas {
			r.ID += 1000
			child.Replicas = append(child.Replicas, r)
		}
		if err := g.Split(t.Context(), parent, child); err != nil {
			t.Fatal(err)
		}
		system, _ := c.Leader(shardmap.SystemShard).Node().Store().Group(shardmap.SystemShard)
		entry := registry.ShardEntry(g.Record())
		done := make(chan error, 1)
		system.Propose(&replica.Write{
			Ops: []state.Op{{Kind: state.OpPut, Key: entry.Key, Value: entry.Value}}, Deadline: time.Now().Add(5 * time.Second),
			Done: func(_ []state.Result, _ uint64, err error) { done <- err },
		})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "the map has the new shard", func() bool {
			m := c.Servers[0].Node().Map()
			_, known := m.Shard(child.Shard)
			return known && m.Complete()
		})
	})
}
