package node_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

func TestV1_AFollowerWithStaleDataCausesTheDiscard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 1})
		app := openApplication(t, c)
		app.put("price", "10")
		var images []*vfs.MemFS
		loseNodes(c.Servers...)
		for _, s := range c.Servers {
			images = append(images, s.Image())
		}
		startNodes(t, c.Servers...)
		app.put("ghost", "1")
		_, lost := app.scan()
		loseNodes(c.Servers...)
		for i, s := range c.Servers {
			s.SetImage(images[i])
		}
		startNodes(t, c.Servers[:2]...)
		app.put("order", "open")
		flagged := c.Servers[2]
		flagged.Configure(func(c *config.Config) { c.AllowStaleData = true })
		startNodes(t, flagged)
		time.Sleep(5 * time.Second)
		app.wantCompacted("after the rollback", lost)

		_, sound := app.scan()
		restart(t, flagged)
		time.Sleep(5 * time.Second)
		if _, now := app.scan(); now.String() != sound.String() {
			t.Error("the history was discarded under a leader that has lost nothing")
		}
	})
}

func TestP11_AWatchStartsWhileAllReplicasAreBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slow atomic.Bool
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 1, Tune: func(_ int, o *raftstore.Options) {
			o.DiskStallTimeout = 10 * time.Second
			o.BeforeApply = func(shard shardmap.ShardID) {
				if slow.Load() && shard == 2 {
					time.Sleep(4 * time.Second)
				}
			}
		}})
		app := openApplication(t, c)
		leader, _ := c.Leader(2).Node().Store().Group(2)
		slow.Store(true)
		var writer sync.WaitGroup
		writer.Go(func() {
			for slow.Load() {
				leader.Propose(&replica.Write{
					Ops: []state.Op{{Kind: state.OpPut, Key: []byte("k")}}, Deadline: time.Now().Add(time.Minute), Done: func([]state.Result, uint64, error) {},
				})
				time.Sleep(100 * time.Millisecond)
			}
		})
		time.Sleep(10 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
		defer cancel()
		for _, err := range app.Watch(ctx, client.All()) {
			if err != nil {
				t.Error(err)
			}
			break
		}
		slow.Store(false)
		writer.Wait()
		time.Sleep(5 * time.Second)
	})
}
