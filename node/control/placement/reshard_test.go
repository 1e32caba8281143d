package placement

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/shardmap"
)

func randomArcs(rng *rand.Rand, n int) (arcs []shardmap.Arc) {
	borders := []shardmap.Slot{0, shardmap.Slots}
	for range n - 1 {
		borders = append(borders, shardmap.Slot(rng.IntN(shardmap.Slots)))
	}
	slices.Sort(borders)
	borders = slices.Compact(borders)
	for i := range len(borders) - 1 {
		arcs = append(arcs, shardmap.Arc{From: borders[i], To: borders[i+1]})
	}
	return arcs
}

// The steps are taken in random order, and the plan is made again after each.
func TestPM11_AReshardEndsAtTheRangesOfANewCluster(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 119))
		arcs, even := shardmap.Arcs(1+rng.IntN(100)), seed%2 == 0
		if !even {
			arcs = randomArcs(rng, len(arcs))
		}
		n := 1 + rng.IntN(100)
		most := max(len(arcs), n) + 8
		frozen := make([]bool, shardmap.Slots)
		for plan := PlanReshard(arcs, n, most); !plan.Done(); {
			if len(plan.Cuts)+len(plan.Joins) == 0 {
				t.Fatalf("seed %d: no step leads from %v to %d shards", seed, arcs, n)
			}
			if step := rng.IntN(len(plan.Cuts) + len(plan.Joins)); step < len(plan.Cuts) {
				cut := plan.Cuts[step]
				arcs = slices.Insert(arcs, cut.Index+1, shardmap.Arc{From: cut.At, To: arcs[cut.Index].To})
				arcs[cut.Index].To = cut.At
			} else {
				left := plan.Joins[step-len(plan.Cuts)]
				right := arcs[left+1]
				for slot := right.From; slot < right.To; slot++ {
					if frozen[slot] {
						t.Fatalf("seed %d: slot %d is frozen twice", seed, slot)
					}
					frozen[slot] = true
				}
				arcs[left].To = right.To
				arcs = slices.Delete(arcs, left+1, left+2)
			}
			next := PlanReshard(arcs, n, most)
			if next.Splits+next.Merges != plan.Splits+plan.Merges-1 {
				t.Fatalf("seed %d: a step led from %+v to %+v", seed, plan, next)
			}
			if even && len(arcs) > most+n/4 {
				t.Fatalf("seed %d: %d shards on the way to %d, where splits should stop near %d", seed, len(arcs), n, most)
			}
			plan = next
		}
		if !slices.Equal(arcs, shardmap.Arcs(n)) {
			t.Fatalf("seed %d: the reshard to %d ended at %v", seed, n, arcs)
		}
	}
}

func TestPM12_TheFewestShardsThatFit(t *testing.T) {
	for name, tc := range map[string]struct {
		each       Contents
		last       float64 // more bytes in the last of six shards
		splitBytes uint64
		want       int
	}{
		"empty":                  {Contents{}, 0, 600, 1},
		"at the size limit":      {Contents{Bytes: 100}, 0, 600, 1},
		"above it":               {Contents{Bytes: 101}, 0, 600, 2},
		"no size limit":          {Contents{Bytes: 101}, 0, 0, 1},
		"uneven":                 {Contents{Bytes: 100}, 350, 600, 3},
		"ephemeral keys":         {Contents{Ephemeral: 20}, 0, 600, 3},
		"request results":        {Contents{Requests: 9}, 0, 0, 2},
		"every shard is too big": {Contents{Bytes: 900}, 0, 600, 6},
	} {
		var shards []Contents
		for _, arc := range shardmap.Arcs(6) {
			tc.each.Arc = arc
			shards = append(shards, tc.each)
		}
		shards[5].Bytes += tc.last
		if got := FewestShards(shards, 1, tc.splitBytes); got != tc.want {
			t.Errorf("%s: %d shards, want %d", name, got, tc.want)
		}
	}
}
