package placement

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestPM10_AnUpgradedClusterGetsCopysetsOnlyWhenAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		level := shardmap.CopysetLevel - 1
		c := nodetest.Start(t, nodetest.Options{
			Nodes: 6, Shards: 6, Logger: nodetest.Logger(), Configure: nodetest.WithPlacement, NewestLevel: func(int) int { return level },
		})
		before := c.ReplicaSets()
		if len(before) <= 2 {
			t.Fatalf("the old cluster already has copysets: %v", before)
		}
		level = shardmap.NewestLevel
		for _, s := range c.Servers {
			nodetest.Restart(t, s)
		}
		c.AwaitServed(t)
		if _, err := c.FinishUpgrade(t); err != nil {
			t.Fatal(err)
		}
		if time.Sleep(20 * time.Second); fmt.Sprint(c.ReplicaSets()) != fmt.Sprint(before) {
			t.Fatalf("the upgrade has moved replicas from %v to %v", before, c.ReplicaSets())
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

func awaitTwoCopysets(t *testing.T, c *nodetest.Cluster) {
	t.Helper()
	for began := time.Now(); len(c.ReplicaSets()) != 2; time.Sleep(time.Second) {
		if time.Since(began) > 3*time.Minute {
			t.Fatalf("the shards are still on %v", c.ReplicaSets())
		}
	}
}
