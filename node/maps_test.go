package node_test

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
	"github.com/ringfort/ringfort/shardmap"
)

// A node without a replica of the system shard gets each new map within 5 s, though all that it
// hears in gossip is a claim of an epoch that never comes.
func TestAFalseEpochHoldsNoMapBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Nodes: 4, ReplicationFactor: 3})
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
			await(t, "there is a new map", func() bool { return witness.Map().Epoch() > before })
			want := witness.Map().Epoch()
			time.Sleep(5 * time.Second)
			if got := outsider.Map().Epoch(); got < want {
				t.Fatalf("5 s after epoch %d the node has %d", want, got)
			}
		}
	})
}
