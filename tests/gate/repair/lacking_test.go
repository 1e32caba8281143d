package repair

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// The map names a replica that was created after the disk image from which its node now runs.
func TestAReplicaThatIsNewerThanTheDiskIsReplaced(t *testing.T) {
	for _, shard := range []shardmap.ShardID{shardmap.SystemShard, 2} {
		for _, hasPredecessor := range []bool{false, true} {
			t.Run(fmt.Sprintf("shard %d, predecessor %t", shard, hasPredecessor), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Configure: func(_ int, c *config.Config) { c.RepairAfter = time.Hour }})
					s := c.Servers[2]
					if !hasPredecessor {
						s = c.JoinNode(t, c.Servers[0])
					}
					time.Sleep(time.Second)
					image := s.Image()
					var err error
					if hasPredecessor {
						err = c.Rebuild(t, shard, s, nodetest.ReplicaID(t, s, shard))
					} else {
						_, err = c.Move(t, shard, c.Servers[2], s)
					}
					if err != nil {
						t.Fatal(err)
					}
					nodetest.StopNodes(t, s)
					s.SetImage(image)
					s.Configure(func(c *config.Config) { c.AllowStaleData = true })
					nodetest.StartNodes(t, s)
					time.Sleep(3 * time.Second) // it fetches the map
					c.AwaitReplicas(t, 3)
					time.Sleep(2 * time.Second)
					wantHealthy(t, c, true)
				})
			})
		}
	}
}
