package placement

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// Once a follower's next entry is compacted, Raft sends it only snapshots. The append that announces the
// last split is then the only request that can carry a probe to a follower that has restarted.
func TestAReplicaOfASplitShardGetsItsSnapshotAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, Shards: 1, Tune: func(_ int, o *raftstore.Options) {
			o.LogBytesPerShard, o.MaxLogBytes, o.FlushBytes, o.FlushInterval = 2<<10, 256<<10, 4<<10, 300*time.Millisecond
		}})
		_, err := c.Client(t, c.Leader(shardmap.SystemShard).Index).SplitShard(t.Context(), &adminv1.SplitShardRequest{Shard: 2, At: 16000})
		if err != nil {
			t.Fatal(err)
		}
		leading, restarted := c.Servers[0], c.Servers[1]
		c.LeadBy(t, 2, leading)
		restarted.Crash(100, nodetest.Rand(1))
		client := c.Client(t, leading.Index)
		for k := range 400 {
			client.MustPut(fmt.Sprint("k", k), "v")
		}
		time.Sleep(20 * time.Second)
		leader, _ := leading.Node().Store().Group(2)
		want, _ := leader.Position()
		nodetest.StartNodes(t, restarted)
		nodetest.Await(t, "the restarted replica catches up", func() bool {
			g, runs := restarted.Node().Store().Group(2)
			if !runs {
				return false
			}
			p, _ := g.Position()
			return p.Applied >= want.Applied
		})
	})
}
