package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// A node without a replica of the system shard gets each new map within 5 s, though all that it
// hears in gossip is a claim of an epoch that never comes.
func TestAFalseEpochHoldsNoMapBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, ReplicationFactor: 3})
		i := slices.IndexFunc(c.Servers, func(s *nodetest.Server) bool {
			_, has := s.Node().Store().Group(shardmap.SystemShard)
			return !has
		})
		outsider, renamed, witness := c.Servers[i].Node(), c.Servers[(i+1)%4], c.Servers[(i+2)%4].Node()
		c.SilenceGossip(true)
		c.ForgeGossip(gossip.Member{
			Node:    shardmap.Node{ID: shardmap.NodeID(strings.Repeat("f", 40)), Name: "liar", Address: "liar.test:7401"},
			Cluster: outsider.Map().ClusterID(), Epoch: 1 << 63,
		})
		for round := range 3 {
			before := witness.Map().Epoch()
			if err := renamed.Stop(); err != nil {
				t.Fatal(err)
			}
			renamed.Configure(func(cfg *config.Config) { cfg.Name = fmt.Sprint("renamed", round) })
			if err := renamed.Start(); err != nil {
				t.Fatal(err)
			}
			nodetest.Await(t, "there is a new map", func() bool { return witness.Map().Epoch() > before })
			want := witness.Map().Epoch()
			time.Sleep(5 * time.Second)
			if got := outsider.Map().Epoch(); got < want {
				t.Fatalf("5 s after epoch %d the node has %d", want, got)
			}
		}
	})
}

// A node answers its peers before its loops run, so its first map need not be the one from its disk.
func TestAMapThatArrivesDuringTheStartIsSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		whileStarting := func() {}
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, ReplicationFactor: 3,
			Tune: func(int, *raftstore.Options) { whileStarting() }})
		system, others := c.Holders(shardmap.SystemShard)
		outsider, renamed, witness := others[0], system[0], system[1].Node()
		stop := func(s *nodetest.Server) {
			t.Helper()
			if err := s.Stop(); err != nil {
				t.Fatal(err)
			}
		}
		stop(outsider)
		nodetest.EachLink(others, system, c.Network.CutBoth)
		stop(renamed)
		renamed.Configure(func(cfg *config.Config) { cfg.Name = "renamed" })
		nodetest.StartNodes(t, renamed)
		nodetest.Await(t, "there is a new map", func() bool { return witness.Map().Epoch() > outsider.Node().Map().Epoch() })
		newer := witness.Map()

		whileStarting = func() { outsider.Node().Parts().Maps.Offer(newer) }
		nodetest.StartNodes(t, outsider)
		synctest.Wait()
		stop(outsider)
		whileStarting = func() {}
		nodetest.StartNodes(t, outsider)
		if got := outsider.Node().Map().Epoch(); got != newer.Epoch() {
			t.Errorf("the node restarted with the map of epoch %d, want %d", got, newer.Epoch())
		}
	})
}
