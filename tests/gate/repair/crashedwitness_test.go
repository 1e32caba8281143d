package repair

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// The only intact copy of a write is on a node that crashed before it flushed its state, so only its
// log knows that the write was committed.
func TestL7_ARollbackIsReportedByAReplicaThatHasCrashed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1})
		n1, n2, n3 := c.Servers[0], c.Servers[1], c.Servers[2]
		c.LeadBy(t, 2, n1)
		c.LeadBy(t, shardmap.SystemShard, n1)
		time.Sleep(time.Second)
		n3.Crash(0, nil)
		image := n1.Image()
		c.Client(t, 0).MustPut("k", "lost")
		time.Sleep(2 * time.Second)
		n1.Crash(0, nil)
		n2.Crash(0, nil)

		n1.SetImage(image)
		nodetest.StartNodes(t, n1, n3)
		c.Client(t, 0).MustPut("k", "kept")
		nodetest.StartNodes(t, n2)
		nodetest.Await(t, "n2 quarantines its replica", func() bool { return len(n2.Node().Store().Quarantined()) > 0 })
		if q := n2.Node().Store().Quarantined(); len(q) != 1 || q[0].Shard != 2 || !q[0].Diverged() {
			t.Errorf("quarantined: %+v", q)
		}
		wantHealthy(t, c, false)
	})
}
