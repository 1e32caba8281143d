package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/ringfort/ringfort/node/membership/generation"
	"github.com/ringfort/ringfort/node/nodetest"
)

// A copy of a running node's disk starts on another machine, often behind a partition that hides the
// original from it. Once all nodes can reach each other, the two must not both run, and no two
// replicas of a shard with a leader may differ.
func TestClonedDirectories(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		r := newRollback(t, seed)
		hidden := r.runClone()
		r.check()
		switch {
		case r.victim.Up() && r.clone.Up():
			t.Error("two processes run with one node id")
		case !hidden && !r.victim.Up():
			t.Error("a copy that could reach the original has displaced it")
		}
	})
}

// runClone reports whether a partition separated the copy from the original.
func (r *rollback) runClone() (hidden bool) {
	r.write(r.victim)
	r.clone = r.cluster.Add()
	r.clone.SetImage(r.victim.Image())
	time.Sleep(between(r.rng, 0, 3*generation.Interval))
	var here, there []*nodetest.Server
	switch r.rng.IntN(3) {
	case 1: // all other nodes reach both
		here, there = []*nodetest.Server{r.victim}, []*nodetest.Server{r.clone}
	case 2: // each is part of a majority
		here, there = append(slices.Clone(r.intact), r.victim), append(slices.Clone(r.lagging), r.clone)
	}
	eachPair := func(change func(a, b int)) {
		for _, a := range here {
			for _, b := range there {
				change(a.Index, b.Index)
			}
		}
	}
	eachPair(r.cluster.Network.CutBoth)
	r.start(r.clone)
	for range 2 {
		r.write(r.intact[0])
		r.write(r.lagging[0])
	}
	eachPair(r.cluster.Network.HealBoth)
	time.Sleep(6 * generation.Interval)
	return here != nil
}
