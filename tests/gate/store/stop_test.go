package store

import (
	"testing"
	"testing/synctest"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storetest"
	"github.com/ringfort/ringfort/raftstore/transport"
)

// Peers are served until after the store has stopped.
func TestCallsOfPeersAfterAStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		rec := storetest.Record(2, storetest.WholeRing, 1)
		c.Create(rec)
		n := c.Nodes[storetest.NodeID(1)]
		store := n.Store
		g, _ := store.Group(rec.Shard)
		n.Stop()
		if id, _, _ := store.Leftover(rec); id != 0 {
			t.Errorf("a stopped store names replica %d", id)
		}
		_, position := g.Position()
		_, merge := g.Applied().MayMergeWith(state.RequestStats{}, 0)
		_, snapshot := store.TestHooks().AdmitSnapshot(transport.SnapshotOffer{Group: uint64(rec.Shard)})
		for call, err := range map[string]error{
			"join": g.ScanLocal(nil), "recovery": position, "merge": merge, "snapshot offer": snapshot,
			"snapshot install": g.Applied().Flush(t.Context()), "flush": store.Engine().State().FlushUntil(t.Context(), nil),
		} {
			if kverr.KindOf(err) != kverr.Closed {
				t.Errorf("%s: %v", call, err)
			}
		}
	})
}
