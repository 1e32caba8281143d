package sim

import (
	"flag"
	"fmt"
	"testing"
)

var freezes = flag.Int("sim.freezes", 2, "scenarios in which all disks freeze and then stay slow")

func TestFreezes(t *testing.T) {
	for i := range *freezes {
		seed := *firstSeed + uint64(i)
		for range *repeat {
			t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					runPlan(t, newFreeze(seed), fmt.Sprintf("-run TestFreezes -sim.freezes 1 -sim.seed %d -sim.repeat 20", seed))
				})
			})
		}
	}
}
