package layoutcost

import (
	"cmp"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// The gains from fewer shards at which advice is given, at which it is still repeated, and at which
// splits stop. The gaps between them absorb the errors of a sample.
const (
	adviseGain = 1.5
	repeatGain = 1.35
	nearAdvice = 1.25
)

// Advice is a smaller number of equal shards that would make the sampled requests much cheaper.
type Advice struct {
	Shards int
	// Gain is how many times as many of the requests the busiest node would allow.
	Gain float64
	// PutRatio and GetRatio are the same for uniform puts, and for uniform gets that leaders serve.
	PutRatio, GetRatio float64
	// IdleNodes would hold no data shard.
	IdleNodes int
}

// Advise returns the advice for a sample, if there is any. repeated says that the previous sample led to
// advice too.
func Advise(sample []Request, c Cluster, repeated bool) (Advice, bool) {
	least := adviseGain
	if repeated {
		least = repeatGain
	}
	options := slices.DeleteFunc(merges(sample, c, least), func(a Advice) bool {
		return nearlySplits(sample, c, shardmap.Arcs(a.Shards)) // LC1
	})
	if len(options) == 0 {
		return Advice{}, false
	}
	best := slices.MinFunc(options, func(a, b Advice) int {
		return cmp.Or(cmp.Compare(a.IdleNodes, b.IdleNodes), cmp.Compare(b.Gain, a.Gain))
	})
	best.PutRatio = uniformRatio(Write, c, best.Shards)
	best.GetRatio = uniformRatio(LeaderRead, c, best.Shards)
	return best, true
}

// merges returns the smaller numbers of shards that have at least some gain. Reads count at the leaders,
// because the clients may be unable to spread them.
func merges(sample []Request, c Cluster, least float64) (options []Advice) {
	m := newModel(sample, c, atLeaders)
	now := m.cost(c.Arcs)
	copysets := (m.nodes + m.factor - 1) / m.factor
	for _, atLeast := range []int{1, m.nodes / m.factor, copysets, m.nodes} {
		n := c.Fewest(atLeast)
		if n == 0 || n >= len(c.Arcs) {
			continue
		}
		then := m.cost(shardmap.Arcs(n))
		gain := now.atBest / then.busiest // luck in the placement must not decide (LC2)
		// Without less work in total, the gain would only come from borders that happen to suit some hot keys.
		if gain >= least && now.total >= least*then.total {
			options = append(options, Advice{Shards: n, Gain: gain, IdleNodes: max(0, m.nodes-n*m.factor)})
		}
	}
	return options
}

// uniformRatio returns the gain of n equal shards for requests of one kind that use all slots alike.
func uniformRatio(kind Kind, c Cluster, n int) float64 {
	m := newModel(nil, c, atLeaders)
	busiest := func(arcs []shardmap.Arc) float64 {
		shards := make([]work, len(arcs))
		for i, arc := range arcs {
			shards[i] = m.perSlot(Request{Kind: kind, PerSecond: float64(arc.Len())})
		}
		return place(shards, m.nodes, m.factor).busiest
	}
	return busiest(c.Arcs) / busiest(shardmap.Arcs(n))
}
