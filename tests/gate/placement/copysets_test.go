package placement

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/nodetest"
)

func TestPM10_AClusterThatWasFormedWithoutThemGetsCopysetsOnlyWhenAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 6, Shards: 6, Logger: nodetest.Logger(), Configure: func(i int, cfg *config.Config) {
			nodetest.WithPlacement(i, cfg)
			cfg.Copysets = placement.NoCopysets
		}})
		before := c.ReplicaSets()
		if len(before) <= 2 {
			t.Fatalf("the cluster already has copysets: %v", before)
		}
		for _, s := range c.Servers {
			s.Configure(func(cfg *config.Config) { cfg.Copysets = placement.AsFormed })
			nodetest.Restart(t, s)
		}
		c.AwaitServed(t)
		if time.Sleep(20 * time.Second); fmt.Sprint(c.ReplicaSets()) != fmt.Sprint(before) {
			t.Fatalf("the default has moved replicas from %v to %v", before, c.ReplicaSets())
		}
		if _, err := c.SetSetting(t.Context(), "copysets", "on"); err != nil {
			t.Fatal(err)
		}
		awaitTwoCopysets(t, c)
	})
}

func TestPM10_CopysetsReturnAfterANodeIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 6, Shards: 6, Logger: nodetest.Logger(), Configure: nodetest.WithPlacement})
		if sets := c.ReplicaSets(); len(sets) != 2 {
			t.Fatalf("a new cluster has its shards on %v", sets)
		}
		if _, err := c.SetSetting(t.Context(), "repair-after", "10s"); err != nil {
			t.Fatal(err)
		}
		nodetest.LoseNodes(c.Servers[5])
		if time.Sleep(45 * time.Second); len(c.ReplicaSets()) == 2 {
			t.Fatalf("the repairs have not used the other set: %v", c.ReplicaSets())
		}
		c.JoinNode(t, c.Servers[0])
		awaitTwoCopysets(t, c)
	})
}

func TestPM10_ACanceledDrainRestoresTheSameCopysets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 6, Shards: 12, Logger: nodetest.Logger(), Configure: nodetest.WithPlacement})
		setsAfterDrain := func(s *nodetest.Server, cancel bool) (sets []*adminv1.Copyset) {
			if err := c.SystemAdmin(t, func(a adminv1.AdminClient) error {
				_, err := a.DrainNode(t.Context(), &adminv1.DrainNodeRequest{Node: string(s.Node().Self().ID), Cancel: cancel})
				return err
			}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(15 * time.Second)
			if err := c.SystemAdmin(t, func(a adminv1.AdminClient) error {
				plan, err := a.PlacementPlan(t.Context(), new(adminv1.PlacementPlanRequest))
				sets = plan.GetCopysets()
				return err
			}); err != nil {
				t.Fatal(err)
			}
			return sets
		}
		before := setsAfterDrain(c.Servers[0], true)
		if len(before) != 2 || len(before[0].Nodes) != 3 || len(before[0].Shards) != 6 {
			t.Fatalf("the plan of a new cluster has the sets %v", before)
		}
		for _, s := range c.Servers[:3] {
			if during := setsAfterDrain(s, false); len(during) > 0 {
				t.Errorf("five nodes have the sets %v", during)
			}
			if after := setsAfterDrain(s, true); fmt.Sprint(after) != fmt.Sprint(before) {
				t.Errorf("the sets have changed from %v to %v", before, after)
			}
		}
		awaitTwoCopysets(t, c)
	})
}

func awaitTwoCopysets(t *testing.T, c *nodetest.Cluster) {
	t.Helper()
	for began := time.Now(); len(c.ReplicaSets()) != 2; time.Sleep(time.Second) {
		if time.Since(began) > 3*time.Minute {
			t.Fatalf("the shards are still on %v", c.ReplicaSets())
		}
	}
}
