package userlimits

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

func TestQU9_ALeaderThatCannotReachTheCollectorEvictsOnlyTheSurplus(t *testing.T) {
	withCluster(t, nodetest.Options{Shards: 1, Latency: time.Millisecond}, func(t *testing.T, c *cluster) {
		var inMap []*nodetest.Server // The first one collects.
		for _, n := range c.Servers[0].Node().Map().Nodes() {
			i := slices.IndexFunc(c.Servers, func(s *nodetest.Server) bool { return s.Node().Self().ID == n.ID })
			inMap = append(inMap, c.Servers[i])
		}
		kv := c.client("app")
		c.LeadBy(t, 1, inMap[1])
		c.LeadBy(t, 2, inMap[2])
		c.must(c.SetEvictingQuota(t.Context(), 0, "a/", cacheLimit))
		inParallel(170, func(i int) { c.put(kv, fmt.Sprint("a/", i), forAnHour) })
		time.Sleep(quotaDelay)

		c.Network.CutBoth(inMap[0].Index, inMap[2].Index)
		defer c.Network.HealBoth(inMap[0].Index, inMap[2].Index)
		const lowered = cacheLimit * 8 / 10
		c.must(c.SetEvictingQuota(t.Context(), 0, "a/", lowered))
		time.Sleep(12 * time.Second)
		if used := c.used(kv, "a/"); used < lowered*8/10 || used > lowered {
			t.Errorf("%d of %d bytes are used", used, lowered)
		}
	})
}
