package placement

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/shardmap"
)

// spreadLeaders draws leaders on three nodes, makes the transfers, and checks that no more are due.
func spreadLeaders(t *rapid.T, records []shardmap.Record, weights map[shardmap.ShardID]float64) (shards []Led) {
	nodes := []shardmap.NodeID{id(0), id(1), id(2)}
	for _, rec := range records {
		first := rapid.IntRange(0, 2).Draw(t, "leader")
		shards = append(shards, Led{rec.Shard, []shardmap.NodeID{id(first), id((first + 1) % 3), id((first + 2) % 3)}, weights[rec.Shard]})
	}
	for _, h := range Leaders(nodes, shards) {
		s := shards[slices.IndexFunc(shards, func(s Led) bool { return s.Shard == h.Shard })]
		if s.Nodes[0] != h.From {
			t.Fatalf("%+v, and %s leads it", h, s.Nodes[0])
		}
		s.Nodes[slices.Index(s.Nodes, h.To)], s.Nodes[0] = h.From, h.To
	}
	if due := Leaders(nodes, shards); len(due) > 0 {
		t.Fatalf("it does not come to rest: %+v", due)
	}
	return shards
}

func TestLeadersOfEqualShardsAreSpreadByNumber(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := formed(t, rapid.IntRange(1, 100).Draw(t, "shards"), 3, make([]string, 3))
		weights := make(map[shardmap.ShardID]float64)
		for _, rec := range v.Records {
			weights[rec.Shard] = 1 / float64(len(v.Records))
		}
		counts := map[shardmap.NodeID]int{}
		for _, s := range spreadLeaders(t, v.Records, weights) {
			counts[s.Nodes[0]]++
		}
		if led := []int{counts[id(0)], counts[id(1)], counts[id(2)]}; slices.Max(led) > slices.Min(led)+1 {
			t.Fatalf("the nodes lead %v shards", led)
		}
	})
}

// No node stays well above the mean if a transfer or an exchange would help.
func TestLeadersAreSpreadByWork(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := formed(t, rapid.IntRange(1, 24).Draw(t, "shards"), 3, make([]string, 3))
		shards := spreadLeaders(t, v.Records, drawWeights(t, v.Records))
		work, mean := map[shardmap.NodeID]float64{}, 0.0
		for _, s := range shards {
			work[s.Nodes[0]] += s.Weight
			mean += s.Weight / 3
		}
		nothing := []Led{{Nodes: []shardmap.NodeID{id(0)}}, {Nodes: []shardmap.NodeID{id(1)}}, {Nodes: []shardmap.NodeID{id(2)}}}
		for _, a := range shards {
			for _, b := range slices.Concat(shards, nothing) {
				from, to, shifted := work[a.Nodes[0]], work[b.Nodes[0]], a.Weight-b.Weight
				if from > 1.11*mean && max(from-shifted, to+shifted) < from-0.06*mean {
					t.Fatalf("%.2v of the work, although %+v and %+v could be exchanged", work, a, b)
				}
			}
		}
	})
}

// A node that shares no shard with the busiest one is reached through a third.
func TestLeadersArePassedAlong(t *testing.T) {
	a, b, c := id(0), id(1), id(2)
	shards := []Led{{2, []shardmap.NodeID{a}, 0.33}, {3, []shardmap.NodeID{a, b}, 0.33}, {4, []shardmap.NodeID{b, c}, 0.33}}
	if due, want := Leaders([]shardmap.NodeID{a, b, c}, shards), []HandOver{{3, a, b}, {4, b, c}}; !slices.Equal(due, want) {
		t.Errorf("%+v, want %+v", due, want)
	}
}

// With more nodes than data shards, each shard is above the mean. The system shard has no weight.
func TestANodeThatLeadsNothingTakesAShardAboveTheMean(t *testing.T) {
	a, b, c := id(0), id(1), id(2)
	shards := []Led{{1, []shardmap.NodeID{a}, 0}, {2, []shardmap.NodeID{a, c}, 0.5}, {3, []shardmap.NodeID{b, c}, 0.5}}
	if due, want := Leaders([]shardmap.NodeID{a, b, c}, shards), []HandOver{{2, a, c}}; !slices.Equal(due, want) {
		t.Errorf("%+v, want %+v", due, want)
	}
}
