package repair

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestOneNodeGrowsToThreeAndSurvivesTheLossOfAny(t *testing.T) {
	for victim := range 3 {
		t.Run(fmt.Sprint("n", victim+1), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 3, Configure: nodetest.WithPlacement})
				c.Client(t, 0).MustPut("first", "v")
				c.JoinNode(t, c.Servers[0])
				c.JoinNode(t, c.Servers[0])
				end := c.WriteMeanwhile(t)
				time.Sleep(100 * time.Millisecond)
				if err := c.SetFactor(t, 3); err != nil {
					t.Error(err)
				}
				c.AwaitReplicas(t, 3)
				written := end()
				c.Servers[victim].Crash(0, nodetest.Rand(1))
				c.AwaitServed(t) // includes the system shard
				client := c.Client(t, (victim+1)%3)
				client.WantValue("first", "v")
				client.WantWritten(written)
			})
		})
	}
}

func TestReplicationFactorRisesAndFallsUnderLoad(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 5, ReplicationFactor: 1, Configure: nodetest.WithPlacement})
		end := c.WriteMeanwhile(t)
		for _, factor := range []int{3, 5, 3, 1} {
			if err := c.SetFactor(t, factor); err != nil {
				t.Error(err)
			}
			c.AwaitReplicas(t, factor)
		}
		written := end()
		for _, s := range c.Servers {
			s.Crash(0, nodetest.Rand(1))
		}
		nodetest.StartNodes(t, c.Servers...)
		c.Client(t, 0).WantWritten(written)
	})
}

func TestLoweringTheFactorRemovesUnreachableReplicasFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 3})
		c.Servers[2].Crash(0, nodetest.Rand(1))
		c.AwaitServed(t)
		if err := c.SetFactor(t, 1); err != nil {
			t.Fatal(err)
		}
		c.AwaitReplicas(t, 1)
		nodetest.StartNodes(t, c.Servers[2])
		c.AwaitReplicas(t, 1)
	})
}

func TestImpossibleReplicationFactorsAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1})
		for factor, want := range map[int]error{0: kverr.Invalid, 8: kverr.Invalid, 3: kverr.Conflict, 1: nil} {
			if err := c.SetFactor(t, factor); !errors.Is(err, want) {
				t.Errorf("factor %d: got %v, want %v", factor, err, want)
			}
		}
	})
}

func TestLoweringTheFactorRemovesQuarantinedReplicasWithRepairDisabled(t *testing.T) {
	for damaged := range 3 {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Configure: func(_ int, c *config.Config) { c.RepairAfter = 0 }})
			store := c.Servers[damaged].Node().Store()
			g, _ := store.Group(2)
			store.Quarantine(g, errors.New("damaged"))
			if err := c.SetFactor(t, 1); err != nil {
				t.Fatal(err)
			}
			c.AwaitReplicas(t, 1)
		})
	}
}
