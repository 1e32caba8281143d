package placement

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestShardLoadsShowAHotTag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
		kv := c.Client(t, c.Leader(2).Index)
		measure := func() *adminv1.ShardLoad {
			resp, err := kv.ShardLoads(t.Context(), &adminv1.ShardLoadsRequest{})
			if err != nil || len(resp.GetShards()) != 2 {
				t.Fatalf("%v, %v", resp, err)
			}
			return resp.GetShards()[1]
		}
		for i := range 600 {
			kv.MustPut(fmt.Sprint("k", i), "v")
		}
		time.Sleep(time.Minute) // until the data is flushed
		if load := measure(); load.GetDataBytes() == 0 || load.GetKeysPerSecond() != 0 || load.GetBusiestShare() != 0 {
			t.Errorf("idle after uniform load: %v", load)
		}

		var writer sync.WaitGroup
		defer writer.Wait()
		writer.Go(func() {
			tick := time.Tick(10 * time.Millisecond)
			for i := range 600 {
				<-tick
				kv.MustPut(fmt.Sprint("{hot}", i), "v")
			}
		})
		if rate := measure().GetKeysPerSecond(); rate < 90 || rate > 110 {
			t.Errorf("measured %.0f keys per second, want 100", rate)
		}
		writer.Wait()
		if load := measure(); load.GetBusiestSlot() != uint32(shardmap.SlotOf([]byte("hot"))) || load.GetBusiestShare() < 0.4 || load.GetBusiestShare() > 0.6 {
			t.Errorf("half of the keys had one tag: %v", load)
		}
	})
}
