package layoutcost

import "github.com/ringfort/ringfort/shardmap"

// The gains from a return to one shard at which it is made, and at which splits stop. The gap between
// them absorbs the errors of a sample.
const (
	mergeGain = 1.5
	nearMerge = 1.25
)

// PrefersOneShard reports whether the sampled requests would be much cheaper in a single shard. Once the
// merges have begun, any gain suffices, because each merge leaves less to gain from the next.
func PrefersOneShard(sample []Request, c Cluster, begun bool) bool {
	if begun {
		return gainsFromOneShard(sample, c, 1)
	}
	return gainsFromOneShard(sample, c, mergeGain)
}

// gainsFromOneShard counts reads at the leaders, because the clients may be unable to spread them.
func gainsFromOneShard(sample []Request, c Cluster, least float64) bool {
	if !c.MayBeWhole || len(sample) < minRequests {
		return false
	}
	m := newModel(sample, c, atLeaders)
	now, then := m.cost(c.Arcs), m.cost(shardmap.Arcs(1))
	// Luck in the placement must not decide (LC2).
	return now.atBest >= least*then.busiest
}
