package services

import (
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestHF10_ATokenOutlastsAMergeOfRangesWithDifferentFloors(t *testing.T) {
	for _, keys := range [][2]string{{"a", "b"}, {"b", "a"}} { // one in each half of the slots
		withPurgeCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c purgeCluster) {
			conn := c.Conn(0)
			defer conn.Close()
			admin := adminv1.NewAdminClient(conn)
			_, err := admin.SplitShard(t.Context(), &adminv1.SplitShardRequest{Shard: dataShard})
			c.must(err)
			for _, key := range keys {
				c.put(key, secret)
				c.remove(key)
				time.Sleep(time.Second)
			}
			var token client.Token
			for ch, err := range c.kv.Watch(t.Context(), client.All()) {
				c.must(err)
				token = ch.Token
				break
			}
			c.must(c.purge())
			if floors := c.Servers[0].Node().Map().Purged(); len(floors) != 2 {
				t.Fatalf("the floors are %v", floors)
			}
			later := c.put(keys[0], nil)
			_, err = admin.MergeShard(t.Context(), &adminv1.MergeShardRequest{Shard: dataShard, Right: dataShard + 1})
			c.must(err)
			time.Sleep(settle)
			for _, key := range keys {
				c.wantReplay("after the merge", key, 0, false, false)
			}
			for ch, err := range c.kv.Watch(t.Context(), client.All(), client.From(token)) {
				if err != nil || ch.Version != later {
					t.Errorf("with the lower floor for %q, the watch resumes with %+v, %v", keys[0], ch, err)
				}
				break
			}
		})
	}
}
