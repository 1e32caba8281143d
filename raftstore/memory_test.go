package raftstore

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestMemTablesAreRenewedOnceAfterEachLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		defer c.stop()
		c.create(record(2, wholeRing, 1))
		n, g := c.nodes[nodeID(1)], c.leader(2)
		// A few writes go on all the time.
		expectRenewal := func(want bool) {
			t.Helper()
			time.Sleep(2 * sampleAge)
			before := n.store.Databases(time.Second)
			stop := writeSteadily(t, g, time.Second)
			time.Sleep(2 * quietPeriod)
			stop()
			after := n.store.Databases(time.Second)
			state, log := after.State.Flush.Count-before.State.Flush.Count, after.Log.Flush.Count-before.Log.Flush.Count
			if (state > 3) != want || (log > 3) != want {
				t.Errorf("%d flushes of the state and %d of the log; want new memtables: %t", state, log, want)
			}
		}
		const writes = 80
		value := strings.Repeat("x", loadBytes/64)
		for load := range 2 {
			expectRenewal(false)
			for i := range writes {
				mustPut(t, g, fmt.Sprint(load*writes+i), value)
			}
			expectRenewal(true)
		}
		mustPut(t, g, "last", "v")
		n.crash()
		n.start()
		g = c.leader(2)
		for i := range 2 * writes {
			mustGet(t, g, fmt.Sprint(i), value)
		}
		mustGet(t, g, "last", "v")
	})
}
