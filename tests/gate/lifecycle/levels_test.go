package lifecycle

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// A cluster stays at the level of its oldest node until it is told that the upgrade is
// finished, which takes all nodes; from then on no older node comes in.
func TestUpgradeIsFinishedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newest := map[int]int{3: shardmap.OldestLevel} // n4 runs the previous release
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, NewestLevel: func(i int) int { return newest[i] }})
		if _, err := c.FinishUpgrade(t); !errors.Is(err, kverr.Conflict) || !strings.Contains(err.Error(), "n4 runs an older release") {
			t.Errorf("finished with an older node: %v", err)
		}
		newest[3] = 0
		if err := c.Servers[3].Stop(); err != nil {
			t.Fatal(err)
		}
		if _, err := c.FinishUpgrade(t); !errors.Is(err, kverr.Conflict) || !strings.Contains(err.Error(), "n4 is unreachable") {
			t.Errorf("finished without a node: %v", err)
		}
		if err := c.Servers[3].Start(); err != nil {
			t.Fatal(err)
		}
		for _, s := range c.Servers {
			if got := s.Node().Store().Engine().ClusterVersion(); got != shardmap.OldestLevel {
				t.Errorf("%s has stored level %d before the end", s.Name, got)
			}
		}
		for range 2 {
			if level, err := c.FinishUpgrade(t); err != nil || level != shardmap.NewestLevel {
				t.Fatalf("level %d, %v", level, err)
			}
		}
		time.Sleep(5 * time.Second) // maps arrive
		for _, s := range c.Servers {
			if s.Node().Map().Level() != shardmap.NewestLevel || s.Node().Store().Engine().ClusterVersion() != shardmap.NewestLevel {
				t.Errorf("%s knows level %d and has stored %d", s.Name, s.Node().Map().Level(), s.Node().Store().Engine().ClusterVersion())
			}
		}
	})
}

func TestOlderNodesAreRefusedAfterTheUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		newest := map[int]int{3: shardmap.OldestLevel}
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 3, NewestLevel: func(i int) int { return newest[i] }})
		if got := c.Servers[0].Node().Map().Level(); got != shardmap.NewestLevel {
			t.Fatalf("a new cluster has level %d", got)
		}
		joining := c.Add()
		joining.Configure(nodetest.WithSeeds(c.Servers[0]))
		if err := joining.Start(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if m := joining.Node().Map(); m != nil || len(c.Servers[0].Node().Map().Nodes()) != 3 {
			t.Errorf("an older node has joined")
		}
		newest[3] = 0
		nodetest.Restart(t, joining)
		time.Sleep(10 * time.Second)
		if got := len(c.Servers[0].Node().Map().Nodes()); got != 4 {
			t.Errorf("%d nodes after the new build was started", got)
		}

		newest[0] = shardmap.OldestLevel // one that was down while the upgrade was finished comes back as it was
		nodetest.Restart(t, c.Servers[0])
		time.Sleep(10 * time.Second)
		conn := c.Conn(1)
		defer conn.Close()
		status, err := adminv1.NewAdminClient(conn).NodeStatus(t.Context(), &adminv1.NodeStatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range status.GetLinks() {
			old := l.GetNodeId() == string(c.Servers[0].Node().Self().ID)
			if l.GetUp() == old || old && !strings.Contains(l.GetCause(), "older release") {
				t.Errorf("a link after an older node came back: %v", l)
			}
		}
	})
}
