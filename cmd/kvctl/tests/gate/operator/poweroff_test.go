package operator

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/nodetest"
)

// switchOff starts a cluster whose last machines then respond to nobody, so that every attempt to
// contact them waits for its timeout. It returns the nodes with those machines first.
func switchOff(t *testing.T, nodes, off int) (o *operator, endpoints []int) {
	s := &scenario{t: t, Cluster: nodetest.Start(t, nodetest.Options{Nodes: nodes, Shards: 1})}
	for i := range nodes {
		endpoints = slices.Insert(endpoints, 0, i)
	}
	s.hidden = endpoints[:off]
	for _, a := range s.hidden {
		for b := range a {
			s.Network.CutBoth(a, b)
		}
	}
	time.Sleep(30 * time.Second) // The other nodes and gossip give them up.
	return newOperator(s, new(tally)), endpoints
}

func TestTheChecksLeaveARepairEnoughOfTheDefaultTimeout(t *testing.T) {
	for _, test := range []struct {
		nodes, off int
		commands   []string
	}{
		{3, 2, []string{"shard recover 1 --yes", "cluster upgrade finish --without n2,n3", "shard recover --yes"}},
		{7, 4, []string{"cluster upgrade finish --without n4,n5,n6,n7"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			o, endpoints := switchOff(t, test.nodes, test.off)
			for _, command := range test.commands {
				if code, _, stderr := o.run(endpoints, command); code != 0 {
					t.Errorf("kvctl %s: exit code %d: %s", command, code, stderr)
				}
			}
		})
	}
}

func TestACheckThatRunsOutOfTimeLeavesNoDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, endpoints := switchOff(t, 3, 1)
		code, _, stderr := o.run(endpoints[1:], "node replace n3 --timeout 2500ms")
		if code != exitTimeout || !strings.Contains(stderr, "nothing was changed") {
			t.Errorf("exit code %d: %s", code, stderr)
		}
	})
}
