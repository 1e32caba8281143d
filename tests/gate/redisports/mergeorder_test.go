package redisports

import (
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// The map shows one shard, but the replica of its new leader still has only the lower half of the slots.
func TestRP2_APipelineKeepsItsOrderWhileTheLeaderAppliesAMerge(t *testing.T) {
	withCluster(t, nodetest.Options{}, func(t *testing.T, c *cluster) {
		c.lead(low, 0)
		left := c.recordOf(low).Shard
		for _, follower := range c.Servers[1:] {
			follower.HangApplyOf(left)
		}
		_, err := c.adminAt(shardmap.SystemShard).MergeShard(t.Context(), &adminv1.MergeShardRequest{Shard: uint64(left)})
		c.must(err)
		c.Servers[0].Crash(0, nil)
		var leader int
		c.eventually("a node that knows of the merge is elected", func() bool {
			for leader = 1; leader < len(c.Servers); leader++ {
				n := c.Servers[leader].Node()
				g, _ := n.Store().Group(left)
				hint, _ := g.Leader()
				if record, _ := n.Map().Lookup(slotOf(high)); record.Shard == left && hint.Node == n.Self().ID {
					return true
				}
			}
			return false
		})
		for _, survivor := range c.Servers[1:] {
			time.AfterFunc(100*time.Millisecond, survivor.Unhang)
		}
		c.connect(plainPort, leader).want("SET "+high+" first", "OK", "SET "+low+" second", "OK")

		reader, err := client.Open(t.Context(), c.Servers[1].Address(), client.WithClock(clock.NewVirtual()), client.WithDialer(c.Dial))
		c.must(err)
		defer reader.Close()
		first, err := reader.Get(t.Context(), high)
		c.must(err)
		second, err := reader.Get(t.Context(), low)
		c.must(err)
		if first.Version > second.Version {
			t.Errorf("the first write has version %d, and the second %d", first.Version, second.Version)
		}
	})
}
