package admission

import (
	"slices"
	"testing"
)

func TestALowNodeYieldsOnlyToAMajorityWithRoom(t *testing.T) {
	n := testNode{freeMiB: 100}
	c := n.controller()
	var transfers []int
	for second := range 100 {
		switch second {
		case 10:
			n.freeMiB = 50
		case 50:
			c.SpaceReturned()
		case 60:
			n.freeMiB = 100
		}
		c.YieldWhenLow(slices.Values([]Leadership{
			{Shard: 2, Voters: 3, WithRoom: 1, Transfer: func() { t.Error("transferred a shard that has no majority with room") }},
			{Shard: 3, Voters: 3, WithRoom: 2, Transfer: func() { transfers = append(transfers, second) }},
		}))
		n.now = n.now.Add(YieldEvery)
	}
	if want := []int{13, 43, 50}; !slices.Equal(transfers, want) {
		t.Errorf("transfers at seconds %v, want %v", transfers, want)
	}
}
