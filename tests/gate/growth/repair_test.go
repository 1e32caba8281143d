package growth

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/node/placement"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

var repairNodes = flag.Int("growth.repair", 0, "nodes of the cluster that loses one; 0 skips the test")

const (
	// A cluster must run one repair at a time for every nodesPerRepair nodes, up to wantedRepairs.
	// With two shards per node, a node has no more replicas than that.
	nodesPerRepair = 5
	wantedRepairs  = 6
	// In a copyset, the two other nodes send two replicas each.
	copysetRepairs = 4
	// The data and the snapshot rate are both scaled down, so that a transfer still takes seconds.
	repairShardBytes = 512 << 10
	repairRate       = 64 << 10
)

func TestRepairsRunConcurrently(t *testing.T) {
	if *repairNodes == 0 {
		t.Skip("needs -growth.repair")
	}
	t.Run("without copysets", func(t *testing.T) { loseNode(t, placement.NoCopysets, wantedRepairs) })
	t.Run("with copysets", func(t *testing.T) { loseNode(t, placement.UseCopysets, copysetRepairs) })
}

func loseNode(t *testing.T, mode placement.CopysetMode, atOnce int) {
	const repairAfter = 10 * time.Second
	configure := func(cfg *config.Config) {
		cfg.RepairAfter, cfg.SnapshotRate, cfg.Copysets = repairAfter, repairRate, mode
	}
	withCluster(t, *repairNodes, *repairNodes**shardsPerNode, configure, func(c *cluster) {
		c.settle(idlePeriod)
		kv, size := c.client(), repairShardBytes*c.shards()/shardmap.Slots
		c.fill(kv, size)
		lost := c.typicalNode()
		replicas := holdingOf(lost).replicas
		lost.Crash(0, nil)

		began, most := time.Now(), 0
		for c.mapsReplicaTo(lost) {
			if time.Since(began) > 10*time.Minute {
				c.t.Fatalf("%s still has replicas", lost.Name)
			}
			most = max(most, c.transfersDuring(time.Second))
		}
		c.t.Logf("%d replicas were repaired in %s, up to %d at once", replicas, time.Since(began)-repairAfter, most)
		if want := min(atOnce, *repairNodes/nodesPerRepair); most < want {
			c.t.Errorf("at most %d repairs ran at once, want %d", most, want)
		}
		c.verify(kv, slotKeys(), size)
	})
}

// typicalNode returns a node with the median number of replicas, other than the first.
func (c *cluster) typicalNode() *nodetest.Server {
	servers := c.Running()[1:]
	slices.SortStableFunc(servers, func(a, b *nodetest.Server) int { return holdingOf(a).replicas - holdingOf(b).replicas })
	return servers[len(servers)/2]
}

// transfersDuring waits for d and returns how many snapshots were being received throughout. It
// leaves out nodes that received no bytes, since a transfer that waits for its turn repairs nothing.
func (c *cluster) transfersDuring(d time.Duration) (transfers int) {
	servers := c.Running()
	var before []transport.Stats
	for _, s := range servers {
		before = append(before, s.Node().Store().Snapshots())
	}
	time.Sleep(d)
	for i, s := range servers {
		was, now := before[i], s.Node().Store().Snapshots()
		if now.SnapshotBytesReceived > was.SnapshotBytesReceived {
			ended := now.SnapshotsReceived - was.SnapshotsReceived + now.SnapshotReceivesFailed - was.SnapshotReceivesFailed
			transfers += max(0, int(was.SnapshotsReceiving)-int(ended))
		}
	}
	return transfers
}
