package placement

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
)

// An election takes several syncs in series. The next replica in line must not spoil it meanwhile.
func TestSuccessionOnSlowDisksTakesOneElection(t *testing.T) {
	for _, sync := range []time.Duration{10 * time.Millisecond, 25 * time.Millisecond, 40 * time.Millisecond, 80 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 3, Tune: func(_ int, o *raftstore.Options) {
				o.Hooks.BeforeSync = func() { time.Sleep(sync) }
			}})
			killed, terms := c.Servers[0], make(map[*group.Group]uint64)
			for _, g := range killed.Node().Store().Groups() {
				c.LeadBy(t, g.Shard(), killed)
			}
			time.Sleep(3 * time.Second)
			for _, g := range c.Servers[1].Node().Store().Groups() {
				terms[g] = g.Status().Term
			}
			killed.Crash(0, nil)
			time.Sleep(5 * time.Second)
			for g, before := range terms {
				if elections := g.Status().Term - before; elections != 1 {
					t.Errorf("with syncs of %v, shard %d took %d elections", sync, g.Shard(), elections)
				}
			}
		})
	}
}
