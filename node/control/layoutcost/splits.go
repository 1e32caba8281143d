package layoutcost

import (
	"maps"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

const (
	// splitGain is the gain for which a busy shard is split.
	splitGain = 1.1
	// placementNoise is how much busier the busiest node may seem after a split, since the placement
	// is only approximate.
	placementNoise = 1.02
	// minRequests is the smallest sample of a shard from which a split is predicted.
	minRequests = 64
)

// Split is a split that would relieve the leader of a shard.
type Split struct {
	Arc shardmap.Arc
	At  []shardmap.Slot // the first slot of each new shard, in ascending order
	// Gain is the work of the leader's node, divided by that of the busiest leader of the parts. For a
	// shard in Cluster.ApplyBound, only its own work counts.
	Gain float64
}

// Splits returns the splits of those busy shards that would gain. Each assumes that the earlier ones
// are made.
func Splits(sample []Request, c Cluster, busy []shardmap.Arc) (splits []Split) {
	m := newModel(sample, c, asSampled)
	before := m.cost(c.Arcs)
	for _, arc := range busy {
		i := slices.Index(c.Arcs, arc)
		if i < 0 || requestsIn(sample, arc) < minRequests {
			continue
		}
		at, gain := m.bestCuts(arc)
		if gain < splitGain {
			continue
		}
		next := c
		next.Arcs = slices.Replace(slices.Clone(c.Arcs), i, i+1, divide(arc, at)...)
		after := m.cost(next.Arcs)
		if !slices.Contains(c.ApplyBound, arc) {
			gain = before.ofLeader[i] / slices.Max(after.ofLeader[i:i+len(at)+1])
		}
		if gain < splitGain || after.busiest > placementNoise*before.busiest {
			continue
		}
		if gainsFromOneShard(sample, next, nearMerge) { // LC2
			continue
		}
		splits = append(splits, Split{Arc: arc, At: at, Gain: gain})
		c = next
		before = after
	}
	return splits
}

func divide(arc shardmap.Arc, at []shardmap.Slot) (parts []shardmap.Arc) {
	for _, slot := range at {
		parts = append(parts, shardmap.Arc{From: arc.From, To: slot})
		arc.From = slot
	}
	return append(parts, arc)
}

// bestCuts is bestCut, except that a cluster's only shard may get a part for each node. Halves would leave
// a third node without a shard to lead, and neither would be busy enough to be split again.
func (m model) bestCuts(arc shardmap.Arc) (at []shardmap.Slot, gain float64) {
	middle, gain := m.bestCut(arc)
	if arc.Len() == shardmap.Slots {
		even := m.evenCuts(m.nodes)
		whole, parts := m.cost([]shardmap.Arc{arc}).busiest, m.cost(divide(arc, even))
		// The balancer places equal parts better than the model does, so a tie in the model suffices.
		if whole/parts.atBest > placementNoise*gain && placementNoise*whole/parts.busiest > gain {
			return even, whole / parts.busiest
		}
	}
	return []shardmap.Slot{middle}, gain
}

// evenCuts divides all slots into at most n parts whose leaders have about the same work.
func (m model) evenCuts(n int) (at []shardmap.Slot) {
	bySlot, total := make(map[shardmap.Slot]float64), 0.0
	for _, r := range m.sample {
		w := m.perSlot(r).leader
		for _, slot := range r.Slots {
			bySlot[slot] += w
			total += w
		}
	}
	below, part := 0.0, 0
	for _, slot := range slices.Sorted(maps.Keys(bySlot)) {
		own := min(n-1, int(float64(n)*(below+bySlot[slot]/2)/total))
		if own > part && below > 0 {
			at = append(at, slot)
		}
		part = own
		below += bySlot[slot]
	}
	return at
}

func requestsIn(sample []Request, arc shardmap.Arc) (n int) {
	for _, r := range sample {
		if slices.ContainsFunc(r.Slots, arc.Contains) {
			n++
		}
	}
	return n
}

// halves is the work of the lower and the upper part of a shard.
type halves struct{ lower, upper work }

func (h halves) plus(other halves) halves {
	return halves{h.lower.plus(other.lower), h.upper.plus(other.upper)}
}

func (h halves) minus(other halves) halves {
	return h.plus(halves{other.lower.times(-1), other.upper.times(-1)})
}

// bestCut returns the slot at which a split gains most, if the shard had the nodes to itself. The gain is
// 1 if no split helps, as when one slot has all requests.
func (m model) bestCut(arc shardmap.Arc) (at shardmap.Slot, gain float64) {
	h, steps := m.sweep(arc)
	busiest := func(h halves) float64 {
		return place([]work{h.lower, h.upper}, min(m.nodes, 2*m.factor), m.factor).busiest
	}
	whole := busiest(h)
	gain = 1
	for _, slot := range slices.Sorted(maps.Keys(steps)) {
		if g := whole / busiest(h); g > gain {
			at, gain = slot, g
		}
		h = h.plus(steps[slot])
	}
	return at, gain
}

// sweep returns the halves of a cut below all sampled slots of a shard, and how they change when the
// cut passes each of those slots.
func (m model) sweep(arc shardmap.Arc) (first halves, steps map[shardmap.Slot]halves) {
	steps = make(map[shardmap.Slot]halves)
	for _, r := range m.sample {
		from, _ := slices.BinarySearch(r.Slots, arc.From)
		to, _ := slices.BinarySearch(r.Slots, arc.To)
		inside := r.Slots[from:to]
		if len(inside) == 0 {
			continue
		}
		cutAfter := func(lower int) halves {
			w := m.perSlot(r)
			if len(inside) < len(r.Slots) || 0 < lower && lower < len(inside) {
				w = w.times(crossShardFactor)
			}
			return halves{w.times(float64(lower)), w.times(float64(len(inside) - lower))}
		}
		first = first.plus(cutAfter(0))
		for i, slot := range inside {
			steps[slot] = steps[slot].plus(cutAfter(i + 1).minus(cutAfter(i)))
		}
	}
	return first, steps
}
