package clients

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

func TestV1_AFollowerWithStaleDataCausesTheDiscard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
		app := openApplication(t, c)
		app.put("price", "10")
		var images []*vfs.MemFS
		nodetest.LoseNodes(c.Servers...)
		for _, s := range c.Servers {
			images = append(images, s.Image())
		}
		nodetest.StartNodes(t, c.Servers...)
		app.put("ghost", "1")
		_, lost := app.scan()
		nodetest.LoseNodes(c.Servers...)
		for i, s := range c.Servers {
			s.SetImage(images[i])
		}
		nodetest.StartNodes(t, c.Servers[:2]...)
		app.put("order", "open")
		flagged := c.Servers[2]
		flagged.Configure(func(c *config.Config) { c.AllowStaleData = true })
		nodetest.StartNodes(t, flagged)
		time.Sleep(5 * time.Second)
		app.wantCompacted("after the rollback", lost)

		_, sound := app.scan()
		nodetest.Restart(t, flagged)
		time.Sleep(5 * time.Second)
		if _, now := app.scan(); now.String() != sound.String() {
			t.Error("the history was discarded under a leader that has lost nothing")
		}
	})
}

func TestP11_AWatchStartsWhileAllReplicasAreBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Pointer[nodetest.Cluster]
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Tune: func(i int, o *raftstore.Options) {
			o.DiskStallTimeout, o.DiskExitTimeout = time.Minute, 2*time.Minute
			o.Hooks.BeforeApply = func(shard shardmap.ShardID) { // every reader finds the replica 4 s behind
				idle := time.Now()
				for c := slow.Load(); c != nil && shard == 2 && time.Since(idle) < 4*time.Second; c = slow.Load() {
					if c.Servers[i].Node().Store().Backpressure().ReadKeys == 0 {
						idle = time.Now()
					}
					time.Sleep(10 * time.Millisecond)
				}
			}
		}})
		app := openApplication(t, c)
		leader, _ := c.Leader(2).Node().Store().Group(2)
		slow.Store(c)
		defer slow.Store(nil)
		leader.Propose(&replica.Write{
			Ops: []state.Op{{Kind: state.OpPut, Key: []byte("k")}}, Deadline: time.Now().Add(time.Minute), Done: func([]state.Result, uint64, error) {},
		})
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		for _, err := range app.Watch(ctx, client.All(), client.FromFollower()) {
			if err != nil {
				t.Error(err)
			}
			break
		}
	})
}
