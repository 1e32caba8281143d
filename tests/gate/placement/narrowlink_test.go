package placement

import (
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

// A burst on a narrow link delays the heartbeats, so the node loses its leaderships and its load at once.
// Without a verdict, rebalancing would give them back.
func TestLeadersDoNotReturnToANarrowLinkThatHasCostThemAnElection(t *testing.T) {
	withNetwork(t, nodetest.Options{}, func(t *testing.T, n network) {
		n.impair(nodetest.Impairment{}, nodetest.Impairment{BytesPerSecond: 60_000})
		n.write(time.Second, slices.Repeat([]int{1}, 10)...)
		if leadsAny(n.Cluster, n.Servers[0]) {
			t.Fatal("the burst has not cost n1 its leaderships")
		}
		time.Sleep(linkBound)
		n.wantIn(n.findings(), "kept off n1 because its network")
		time.Sleep(2 * linkBound)
		if leadsAny(n.Cluster, n.Servers[0]) {
			t.Error("n1 leads again")
		}
	})
}

// Raft repeats an append that has timed out, so the appends must shrink until they fit the link.
func TestAFollowerCatchesUpOverANarrowLink(t *testing.T) {
	withNetwork(t, nodetest.Options{}, func(t *testing.T, n network) {
		nodetest.EachLink(n.Servers[:1], n.Servers[1:], n.Network.CutBoth)
		n.write(10*time.Second, 1, 1, 2, 2)
		n.impair(nodetest.Impairment{BytesPerSecond: 100_000}, nodetest.Impairment{})
		nodetest.EachLink(n.Servers[:1], n.Servers[1:], n.Network.HealBoth)
		time.Sleep(2 * linkBound)
		for _, rec := range n.Servers[2].Node().Map().Records()[:3] {
			behind, _ := n.Servers[0].Node().Store().Group(rec.Shard)
			ahead, _ := n.Servers[2].Node().Store().Group(rec.Shard)
			if has, want := behind.Applied().Current().Index, ahead.Applied().Current().Index; has < want {
				t.Errorf("shard %d: n1 has applied %d of %d entries", rec.Shard, has, want)
			}
		}
	})
}
