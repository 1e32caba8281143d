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

// cluster has three replicas, and is meant to have one shard.
func cluster(nodes, shards int) Cluster {
	return Cluster{Arcs: shardmap.Arcs(shards), Nodes: nodes, Factor: 3, MayBeWhole: true}
}

// busiest returns the work of the busiest of three nodes.
func busiest(sample []Request, arcs []shardmap.Arc) float64 {
	return newModel(sample, cluster(3, 1), asSampled).cost(arcs).busiest
}

func TestTheModelMatchesTheMeasurements(t *testing.T) {
	for name, tc := range map[string]struct {
		load load
		want float64 // the rate of one shard, as a multiple of six
	}{"commits": {commits(anyKey), 2.7}, "puts": {puts(anyKey), 0.78}, "gets": {gets(anyKey), 0.52}} {
		sample := tc.load.sample(rand.New(rand.NewPCG(1, 0)))
		if got := busiest(sample, shardmap.Arcs(6)) / busiest(sample, shardmap.Arcs(1)); math.Abs(got/tc.want-1) > 0.06 {
			t.Errorf("%s: got %.2f, want %.2f", name, got, tc.want)
		}
	}
}

func TestWhichLoadsPreferOneShard(t *testing.T) {
	tooLarge := cluster(3, 3)
	tooLarge.MayBeWhole = false
	for name, tc := range map[string]struct {
		load    load
		cluster Cluster
		want    bool
	}{
		"commits":       {commits(anyKey), cluster(3, 3), true},
		"transfers":     {transfers(anyKey), cluster(3, 3), true},
		"ten hot keys":  {transfers(hotKeys(10)), cluster(3, 3), true},
		"two shards":    {commits(anyKey), cluster(3, 2), true},
		"four nodes":    {commits(anyKey), cluster(4, 4), true},
		"too much data": {commits(anyKey), tooLarge, false},
		"gets":          {gets(anyKey), cluster(3, 3), false},
		"puts":          {puts(anyKey), cluster(3, 3), false},
		"a hot tag":     {commits(among(7)), cluster(3, 3), false},
		"some commits":  {mix(commits(anyKey), puts(anyKey), puts(anyKey), puts(anyKey), puts(anyKey), puts(anyKey)), cluster(3, 3), false},
	} {
		if got := PrefersOneShard(tc.load.sample(rand.New(rand.NewPCG(1, 0))), tc.cluster, false); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
	if PrefersOneShard(nil, cluster(3, 3), true) {
		t.Error("no sample prefers one shard")
	}
}

func TestMergesThatHaveBegunContinue(t *testing.T) {
	r, halfway := rand.New(rand.NewPCG(1, 0)), cluster(3, 1)
	halfway.Arcs = divide(halfway.Arcs[0], []shardmap.Slot{shardmap.Slots / 3})
	sample := mix(transfers(anyKey), gets(anyKey)).sample(r)
	if begins, continues := PrefersOneShard(sample, halfway, false), PrefersOneShard(sample, halfway, true); begins || !continues {
		t.Errorf("for transfers, merges would begin: %t, and continue: %t", begins, continues)
	}
	if PrefersOneShard(puts(anyKey).sample(r), halfway, true) {
		t.Error("merges continue for puts")
	}
}

// A second split would come minutes later, if at all.
func TestOneSplitForPutsMatchesSixShards(t *testing.T) {
	for seed := range uint64(20) {
		r, c := rand.New(rand.NewPCG(seed, 0)), cluster(3, 1)
		splits := Splits(puts(anyKey).sample(r), c, c.Arcs)
		if len(splits) != 1 {
			t.Fatalf("seed %d: the splits are %+v", seed, splits)
		}
		later := puts(anyKey).sample(r)
		if rate := busiest(later, shardmap.Arcs(6)) / busiest(later, divide(c.Arcs[0], splits[0].At)); rate < 0.96 {
			t.Errorf("seed %d: a split at %v allows %.2f times the rate of six shards", seed, splits[0].At, rate)
		}
	}
}

func TestWhichLoadsAreSplit(t *testing.T) {
	hot := among(9000)
	for name, tc := range map[string]struct {
		load         load
		nodes, parts int
		from, to     shardmap.Slot // of the first border
	}{
		"puts":                     {puts(anyKey), 3, 3, 5000, 5900},
		"puts, four nodes":         {puts(anyKey), 4, 4, 3700, 4500},
		"gets":                     {gets(anyKey), 3, 3, 5000, 5900},
		"puts of few slots":        {puts(within(100, 200)), 3, 3, 128, 139},
		"puts of two slots":        {puts(among(5, 700)), 3, 2, 6, 700},
		"spread gets":              {spread(gets(anyKey), 3), 3, 1, 0, 0},
		"spread gets, other nodes": {spread(gets(anyKey), 3), 6, 2, 7500, 8900},
		"commits":                  {commits(anyKey), 3, 1, 0, 0},
		"commits, other nodes":     {commits(anyKey), 6, 1, 0, 0},
		"transfers":                {transfers(anyKey), 3, 1, 0, 0},
		"transfers, four nodes":    {transfers(anyKey), 4, 1, 0, 0},
		"transfers of hot keys":    {transfers(hotKeys(10)), 3, 1, 0, 0},
		"two groups of commits":    {mix(commits(within(0, 3000)), commits(within(4000, 6000))), 3, 2, 2900, 4100},
		"one slot":                 {mix(puts(hot), gets(hot)), 6, 1, 0, 0},
		"nearly one slot":          {mix(puts(hot), puts(hot), puts(hot), puts(anyKey)), 3, 1, 0, 0},
	} {
		c := cluster(tc.nodes, 1)
		var at []shardmap.Slot
		for _, s := range Splits(tc.load.sample(rand.New(rand.NewPCG(1, 0))), c, c.Arcs) {
			at = s.At
		}
		if len(at)+1 != tc.parts || len(at) > 0 && (at[0] < tc.from || at[0] > tc.to) {
			t.Errorf("%s: split at %v", name, at)
		}
	}
	c := cluster(3, 1)
	if splits := Splits(gets(anyKey).sample(rand.New(rand.NewPCG(1, 0)))[:minRequests-1], c, c.Arcs); len(splits) > 0 {
		t.Errorf("a few requests cause %+v", splits)
	}
}

// The first shard has one of two hot accounts and many puts, which a split would separate.
func TestLC2_NoSplitWhereOneShardWouldGain(t *testing.T) {
	transfer := func(*rand.Rand) Request { return Request{Kind: Write, Slots: []shardmap.Slot{0, 9000}, PerSecond: 1.5} }
	sample := mix(transfer, puts(within(100, 2000))).sample(rand.New(rand.NewPCG(1, 0)))
	c := cluster(9, 6)
	if splits := Splits(sample, c, c.Arcs); len(splits) > 0 {
		t.Errorf("the splits are %+v", splits)
	}
	c.MayBeWhole = false
	if splits := Splits(sample, c, c.Arcs); len(splits) != 1 {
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

// Every shard counts as busy. Each decision has a new sample, and the clients spread their reads in some.
func TestLC2_NoLoadMakesTheLayoutSwing(t *testing.T) {
	var merged, split int
	seeds := testtier.Pick(t, 60, 150, 5000)
	for seed := range uint64(seeds) {
		r := rand.New(rand.NewPCG(seed, 0))
		c := cluster(1+r.IntN(9), 1+r.IntN(2)*r.IntN(6))
		c.Factor = []int{1, 3, 3, 5}[r.IntN(4)]
		l := randomLoad(r)
		var merges, splits int
		for range 6 {
			sample := spread(l, []int{1, min(c.Factor, c.Nodes)}[r.IntN(2)]).sample(r)
			if PrefersOneShard(sample, c, false) {
				if splits > 0 {
					t.Fatalf("seed %d: the splits to %v on %d nodes are undone", seed, c.Arcs, c.Nodes)
				}
				c.Arcs = shardmap.Arcs(1)
				merges++
			}
			if seed%2 == 0 {
				c.ApplyBound = slices.Clone(c.Arcs)
			}
			for _, s := range Splits(sample, c, c.Arcs) {
				i := slices.Index(c.Arcs, s.Arc)
				c.Arcs = slices.Replace(slices.Clone(c.Arcs), i, i+1, divide(s.Arc, s.At)...)
				splits++
			}
		}
		merged += min(merges, 1)
		split += min(splits, 1)
	}
	t.Logf("of %d loads, %d were merged and %d were split", seeds, merged, split)
	if merged < seeds/20 || split < seeds/20 {
		t.Error("too few loads changed the layout")
	}
}
