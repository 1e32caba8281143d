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
