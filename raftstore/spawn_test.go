package raftstore

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestStopWaitsForSpawnedWorkAndAdmitsNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		defer c.stop()
		n := c.nodes[nodeID(1)]
		s := n.store
		var finished, late atomic.Bool
		s.spawn(func() {
			<-s.stopping
			s.spawn(func() { late.Store(true) })
			time.Sleep(time.Second)
			finished.Store(true)
		})
		n.stop()
		if !finished.Load() || late.Load() {
			t.Errorf("earlier work has finished: %t; work from during the stop has run: %t", finished.Load(), late.Load())
		}
	})
}
