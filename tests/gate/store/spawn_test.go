package store

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/raftstore/storetest"
)

func TestStopWaitsForSpawnedWorkAndAdmitsNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := storetest.NewCluster(t, 1)
		defer c.Stop()
		n := c.Nodes[storetest.NodeID(1)]
		s := n.Store
		var finished, late atomic.Bool
		s.TestHooks().Spawn(func() {
			<-s.Engine().Stopping()
			s.TestHooks().Spawn(func() { late.Store(true) })
			time.Sleep(time.Second)
			finished.Store(true)
		})
		n.Stop()
		if !finished.Load() || late.Load() {
			t.Errorf("earlier work has finished: %t; work from during the stop has run: %t", finished.Load(), late.Load())
		}
	})
}
