package node

import (
	"math/rand/v2"

	"github.com/ringfort/ringfort/node/status/traffic"
)

// newRecorder returns the recorder of this node's traffic.
func (n *Node) newRecorder() *traffic.Recorder {
	return traffic.NewRecorder(traffic.Options{
		Self: n.self.ID, Clock: n.deps.Clock, Random: rand.NewPCG(n.deps.Clock.WallMicros(), 0),
		Totals: func() traffic.Totals { return traffic.TotalsOf(n.kv.Latencies(), n.kv.Results()) },
		Disk: func() traffic.Disk {
			db := n.store.Load().Databases(usageTimeout)
			return traffic.Disk{DataBytes: db.StateBytes(), LogBytes: db.LogBytes()}
		},
	})
}
