package node_test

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
		c := nodetest.Start(t, nodetest.Options{Logger: logger(), Shards: 1})
		n1, n2, n3 := c.Servers[0], c.Servers[1], c.Servers[2]
		leadBy(t, c, 2, n1)
		leadBy(t, c, shardmap.SystemShard, n1)
		time.Sleep(time.Second)
		n3.Crash(0, nil)
		image := n1.Image()
		dial(t, c, 0).put("k", "lost")
		time.Sleep(2 * time.Second)
		n1.Crash(0, nil)
		n2.Crash(0, nil)

		n1.SetImage(image)
		startNodes(t, n1, n3)
		dial(t, c, 0).put("k", "kept")
		startNodes(t, n2)
		await(t, "n2 quarantines its replica", func() bool { return len(n2.Node().Store().Quarantined()) > 0 })
		if q := n2.Node().Store().Quarantined(); len(q) != 1 || q[0].Shard != 2 || !q[0].Diverged() {
			t.Errorf("quarantined: %+v", q)
		}
		wantHealthy(t, c, false)
	})
}
