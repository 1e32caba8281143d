package layoutcost

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/shardmap"
)

// sampleSize is what the controller has of one node after three minutes.
const sampleSize = 1920

// load makes one request of a workload.
type load func(*rand.Rand) Request

// keys chooses the slot of a key.
type keys func(*rand.Rand) shardmap.Slot

func within(from, to int) keys {
	return func(r *rand.Rand) shardmap.Slot { return shardmap.Slot(from + r.IntN(to-from)) }
}

func among(slots ...shardmap.Slot) keys {
	return func(r *rand.Rand) shardmap.Slot { return slots[r.IntN(len(slots))] }
}

func hotKeys(n int) keys {
	var slots []shardmap.Slot
	for i := range n {
		slots = append(slots, shardmap.SlotOf(fmt.Append(nil, "account/", i)))
	}
	return among(slots...)
}

var anyKey = within(0, shardmap.Slots)

func requests(kind Kind, width int, k keys) load {
	return func(r *rand.Rand) Request {
		var slots []shardmap.Slot
		for range width {
			slots = append(slots, k(r))
		}
		slices.Sort(slots)
		return Request{Kind: kind, Slots: slices.Compact(slots), PerSecond: 1}
	}
}

func gets(k keys) load    { return requests(LeaderRead, 1, k) }
func puts(k keys) load    { return requests(Write, 1, k) }
func commits(k keys) load { return requests(Write, 2, k) }

func mix(loads ...load) load {
	return func(r *rand.Rand) Request { return loads[r.IntN(len(loads))](r) }
}

func transfers(k keys) load { return mix(gets(k), gets(k), commits(k)) }

// spread has the replicas of a shard share the reads of a load.
func spread(l load, factor int) load {
	return func(r *rand.Rand) Request {
		request := l(r)
		if request.Kind == LeaderRead && r.IntN(factor) > 0 {
			request.Kind = FollowerRead
		}
		return request
	}
}

func (l load) sample(r *rand.Rand) (sample []Request) {
	for range sampleSize {
		sample = append(sample, l(r))
	}
	return sample
}

// cluster has three replicas of data that needs fewest shards.
func cluster(nodes, shards, fewest int) Cluster {
	return Cluster{Arcs: shardmap.Arcs(shards), Nodes: nodes, Factor: 3, Fewest: func(atLeast int) int { return max(atLeast, fewest) }}
}

func TestTheModelMatchesTheMeasurements(t *testing.T) {
	a, _ := Advise(commits(anyKey).sample(rand.New(rand.NewPCG(1, 0))), cluster(3, 6, 1), false)
	if math.Abs(a.Gain-2.7) > 0.15 || math.Abs(a.PutRatio-0.78) > 0.01 || math.Abs(a.GetRatio-0.52) > 0.01 {
		t.Errorf("the advice for commits is %+v", a)
	}
}

func TestWhichLoadsGetAdvice(t *testing.T) {
	// Keys that are used together lie within a third of the slots.
	thirds := mix(commits(within(0, 5461)), commits(within(5461, 10922)), commits(within(10922, shardmap.Slots)))
	for name, tc := range map[string]struct {
		load         load
		cluster      Cluster
		shards, idle int
	}{
		"commits":                 {commits(anyKey), cluster(3, 6, 1), 1, 0},
		"transfers":               {transfers(anyKey), cluster(3, 6, 1), 1, 0},
		"ten hot keys":            {transfers(hotKeys(10)), cluster(3, 6, 1), 1, 0},
		"watched keys":            {mix(transfers(anyKey), gets(anyKey), transfers(anyKey)), cluster(3, 6, 1), 1, 0},
		"two shards":              {commits(anyKey), cluster(3, 2, 1), 1, 0},
		"one shard":               {commits(anyKey), cluster(3, 1, 1), 0, 0},
		"too much data for one":   {commits(anyKey), cluster(3, 6, 2), 0, 0},
		"four nodes":              {commits(anyKey), cluster(4, 8, 1), 1, 1},
		"three copysets":          {commits(anyKey), cluster(9, 18, 1), 0, 0},
		"local to three copysets": {thirds, cluster(9, 18, 1), 3, 0},
		"gets":                    {gets(anyKey), cluster(3, 6, 1), 0, 0},
		"puts":                    {puts(anyKey), cluster(3, 96, 1), 0, 0},
		"a hot tag":               {commits(among(7)), cluster(3, 6, 1), 0, 0},
		"some commits":            {mix(commits(anyKey), puts(anyKey), puts(anyKey), puts(anyKey), puts(anyKey), puts(anyKey)), cluster(3, 6, 1), 0, 0},
		"lucky borders":           {gets(among(5000, 6000)), cluster(3, 4, 1), 0, 0},
		"nothing":                 {nil, cluster(3, 6, 1), 0, 0},
	} {
		var sample []Request
		if tc.load != nil {
			sample = tc.load.sample(rand.New(rand.NewPCG(1, 0)))
		}
		a, found := Advise(sample, tc.cluster, false)
		if a.Shards != tc.shards || a.IdleNodes != tc.idle || found != (tc.shards > 0) {
			t.Errorf("%s: %+v, want %d shards and %d idle nodes", name, a, tc.shards, tc.idle)
		}
	}
}

func TestAdviceIsRepeatedNearItsThreshold(t *testing.T) {
	sample := mix(commits(anyKey), puts(anyKey), puts(anyKey), puts(anyKey), puts(anyKey)).sample(rand.New(rand.NewPCG(1, 0)))
	_, first := Advise(sample, cluster(3, 6, 1), false)
	a, again := Advise(sample, cluster(3, 6, 1), true)
	if first || !again {
		t.Errorf("it is given: %t; it is repeated: %t, %+v", first, again, a)
	}
}

func TestWhichLoadsAreSplit(t *testing.T) {
	hot := among(9000)
	for name, tc := range map[string]struct {
		load     load
		nodes    int
		from, to shardmap.Slot // of the split; 0 for none
	}{
		"puts":                     {puts(anyKey), 3, 7500, 8900},
		"gets":                     {gets(anyKey), 3, 7500, 8900},
		"puts of few slots":        {puts(within(100, 200)), 3, 140, 160},
		"spread gets":              {spread(gets(anyKey), 3), 3, 0, 0},
		"spread gets, other nodes": {spread(gets(anyKey), 3), 6, 7500, 8900},
		"commits":                  {commits(anyKey), 3, 0, 0},
		"commits, other nodes":     {commits(anyKey), 6, 0, 0},
		"transfers of hot keys":    {transfers(hotKeys(10)), 3, 0, 0},
		"two groups of commits":    {mix(commits(within(0, 3000)), commits(within(4000, 6000))), 3, 2900, 4100},
		"one slot":                 {mix(puts(hot), gets(hot)), 6, 0, 0},
		"nearly one slot":          {mix(puts(hot), puts(hot), puts(hot), puts(anyKey)), 3, 0, 0},
	} {
		c := cluster(tc.nodes, 1, 1)
		splits := Splits(tc.load.sample(rand.New(rand.NewPCG(1, 0))), c, c.Arcs)
		if (len(splits) > 0) != (tc.to > 0) || len(splits) > 0 && (splits[0].At < tc.from || splits[0].At > tc.to) {
			t.Errorf("%s: %+v", name, splits)
		}
	}
	c := cluster(3, 1, 1)
	if splits := Splits(gets(anyKey).sample(rand.New(rand.NewPCG(1, 0)))[:minRequests-1], c, c.Arcs); len(splits) > 0 {
		t.Errorf("a few requests cause %+v", splits)
	}
}

// The first shard has one of two hot accounts and many puts, which a split would separate.
func TestLC2_NoSplitWhereFewerShardsWouldGain(t *testing.T) {
	transfer := func(*rand.Rand) Request { return Request{Kind: Write, Slots: []shardmap.Slot{0, 9000}, PerSecond: 1.5} }
	sample := mix(transfer, puts(within(100, 2000))).sample(rand.New(rand.NewPCG(1, 0)))
	small, large := cluster(9, 6, 1), cluster(9, 6, 7)
	if splits := Splits(sample, small, small.Arcs); len(splits) > 0 {
		t.Errorf("the splits are %+v", splits)
	}
	if splits := Splits(sample, large, large.Arcs); len(splits) != 1 {
		t.Errorf("with too much data for a merge, the splits are %+v", splits)
	}
}

// randomLoad mixes up to four kinds of requests, each with its own keys and weight.
func randomLoad(r *rand.Rand) load {
	var parts []load
	for range 1 + r.IntN(4) {
		var k keys
		switch from := r.IntN(shardmap.Slots); r.IntN(3) {
		case 0:
			k = anyKey
		case 1:
			k = within(from, from+1+r.IntN(shardmap.Slots-from))
		default:
			slots := make([]shardmap.Slot, 1+r.IntN(10))
			for i := range slots {
				slots[i] = anyKey(r)
			}
			k = among(slots...)
		}
		part := []load{gets(k), puts(k), commits(k), transfers(k), requests(Write, 5, k)}[r.IntN(5)]
		parts = append(parts, slices.Repeat([]load{part}, 1+r.IntN(5))...)
	}
	return mix(parts...)
}

// An operator follows every advice, and every shard counts as busy. Each decision has a new sample, and
// the clients spread their reads in some of them.
func TestLC1_LC2_NoLoadMakesTheLayoutSwing(t *testing.T) {
	var advised, split int
	seeds := testtier.Pick(t, 60, 150, 5000)
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		c := cluster(1+r.IntN(9), 1+r.IntN(12), 1+r.IntN(4)/3)
		c.Factor = []int{1, 3, 3, 5}[r.IntN(4)]
		l := randomLoad(r)
		var merges, splits int
		for range 6 {
			sample := spread(l, []int{1, min(c.Factor, c.Nodes)}[r.IntN(2)]).sample(r)
			a, found := Advise(sample, c, false)
			if found && splits > 0 {
				t.Fatalf("seed %d: after splits to %v on %d nodes, the advice is %+v", seed, c.Arcs, c.Nodes, a)
			}
			if found && r.IntN(2) == 0 { // the advice may be ignored for a while
				c.Arcs = shardmap.Arcs(a.Shards)
				merges++
			} else {
				if seed%2 == 0 {
					c.ApplyBound = slices.Clone(c.Arcs)
				}
				for _, s := range Splits(sample, c, c.Arcs) {
					i := slices.Index(c.Arcs, s.Arc)
					c.Arcs = slices.Replace(c.Arcs, i, i+1, shardmap.Arc{From: s.Arc.From, To: s.At}, shardmap.Arc{From: s.At, To: s.Arc.To})
					splits++
				}
			}
			if splits > 0 && merges > 0 {
				t.Fatalf("seed %d: the advised shards were split to %v on %d nodes", seed, c.Arcs, c.Nodes)
			}
		}
		advised += min(merges, 1)
		split += min(splits, 1)
	}
	t.Logf("of %d loads, %d were merged and %d were split", seeds, advised, split)
	if advised < seeds/20 || split < seeds/20 {
		t.Error("too few loads changed the layout")
	}
}
