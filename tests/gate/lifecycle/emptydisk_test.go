package lifecycle

import (
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/nodetest"
)

// A leader that returns with an empty disk is a new node at the old address, and belongs to no cluster yet.
// A node that still forwards to that address must look further, because the cluster itself is available.
func TestForwardingPassesALeaderThatReturnsWithAnEmptyDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const dataShard = 2
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 1})
		members, others := c.Holders(dataShard)
		leader := members[2]
		kv := c.Client(t, others[0].Index)
		c.LeadBy(t, dataShard, leader)
		kv.MustPut("key", "before")

		leader.Crash(0, nil)
		leader.Wipe()
		leader.Configure(nodetest.WithSeeds())
		nodetest.StartNodes(t, leader)
		time.Sleep(5 * time.Second) // The other members elect a leader, and the old address accepts connections again.

		if _, err := kv.Put(t.Context(), &kvv1.PutRequest{Key: []byte("key"), Value: []byte("after")}); err != nil {
			t.Fatal(err)
		}
		kv.WantValue("key", "after")
	})
}
