package placement

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/shardmap"
)

// formedOnCopysets is a new cluster with two shards per node, and without a system shard.
func formedOnCopysets(zones []string) View {
	v := View{Factor: 3, Even: true}
	var nodes []shardmap.Node
	for i, zone := range zones {
		nodes, v.Nodes = append(nodes, shardmap.Node{ID: id(i), Zone: zone}), append(v.Nodes, Node{ID: id(i), Zone: zone})
	}
	var placed []shardmap.Placement
	placed, v.Copysets = Form(nodes, v.Factor, FewestPerNode*len(nodes), 2)
	for i, p := range placed {
		rec := shardmap.Record{Shard: shardmap.ShardID(i + 2), Arc: p.Arc}
		for _, n := range p.Nodes {
			rec.Replicas = append(rec.Replicas, shardmap.Replica{Node: n, Role: shardmap.Voter})
		}
		v.Records = append(v.Records, rec)
	}
	return v
}

// checkGathered fails if a data shard has replicas in two sets, or is in fewer zones than it could be.
func checkGathered(t interface{ Fatalf(string, ...any) }, v View) {
	zoneOf, all := map[shardmap.NodeID]string{}, map[string]bool{}
	for _, n := range v.Nodes {
		zoneOf[n.ID], all[n.Zone] = n.Zone, true
	}
	for _, rec := range v.Records {
		sets, zones := map[int]bool{}, map[string]bool{}
		for _, r := range rec.Replicas {
			zones[zoneOf[r.Node]] = true
			if i := slices.IndexFunc(v.Copysets.Sets, func(set []shardmap.NodeID) bool { return slices.Contains(set, r.Node) }); i >= 0 {
				sets[i] = true
			}
		}
		if len(sets) > 1 && rec.Shard != shardmap.SystemShard || len(zones) < min(v.Factor, len(all)) {
			t.Fatalf("shard %d is in the sets %v and the zones %v", rec.Shard, sets, zones)
		}
	}
}

func TestPM10_AFormedClusterIsBalancedAndAtRest(t *testing.T) {
	for nodes := 6; nodes <= 40; nodes++ {
		for _, zones := range []int{1, 2, 3, 4} {
			var names []string
			for i := range nodes {
				names = append(names, fmt.Sprint(i%zones))
			}
			v := formedOnCopysets(names)
			checkGathered(t, v)
			if steps, _ := All(v); len(v.Copysets.Sets) != nodes/3 || len(steps) > 0 || !Regroup(v).Equal(v.Copysets) {
				t.Errorf("%d nodes in %d zones have %d sets, and the steps %v", nodes, zones, len(v.Copysets.Sets), steps)
			}
			leads := map[shardmap.NodeID]int{}
			for _, rec := range v.Records {
				if leads[rec.Replicas[0].Node]++; leads[rec.Replicas[0].Node] > FewestPerNode {
					t.Errorf("one of %d nodes in %d zones leads too many shards", nodes, zones)
				}
			}
		}
	}
}

func TestPM10_AnyClusterIsGathered(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		names := []string{"a", "b", "c", "d"}[:rapid.IntRange(1, 4).Draw(t, "number of zones")]
		zones := rapid.SliceOfN(rapid.SampledFrom(names), 6, 14).Draw(t, "zones")
		v := formed(t, rapid.IntRange(2, 30).Draw(t, "shards"), rapid.IntRange(3, len(zones)).Draw(t, "formed on"), zones)
		v.Weight = drawWeights(t, v.Records)
		v.Copysets = Regroup(v)
		done, _ := follow(t, v)
		checkGathered(t, done)
		if !done.Copysets.Equal(v.Copysets) {
			t.Fatalf("the moves have changed the copysets from %v to %v", v.Copysets, done.Copysets)
		}
	})
}

func TestPM10_ReplacingALostNodeCopiesOnlyItsReplicas(t *testing.T) {
	for _, nodes := range []int{6, 9, 30} {
		v := away(formedOnCopysets(make([]string, nodes)), 0, Leaving)
		v.Copysets = Regroup(v)
		repair := Make(v)
		v = after(v, repair.Steps...)
		v.Nodes[0], v.Paused = Node{ID: id(nodes)}, nil
		v.Copysets = Regroup(v)
		refill, _ := All(v)
		checkGathered(t, after(v, refill...))
		// Six nodes have too few left for copysets in between, and rebalance a little more.
		if most := 6 + 2*bit(nodes == 6); len(repair.Start) != 2*repairsPerNode || len(repair.Steps) > most || len(refill) > most {
			t.Errorf("%d nodes: %d of %d repairs start, and %d moves fill the new node", nodes, len(repair.Start), len(repair.Steps), len(refill))
		}
	}
}

func TestPM10_AnUnreachableNodeKeepsItsSet(t *testing.T) {
	v := away(formedOnCopysets(make([]string, 10)), 0, Unfit)
	if next := Regroup(v); !next.Equal(v.Copysets) {
		t.Errorf("the copysets have changed from %v to %v", v.Copysets, next)
	}
}

func TestPM8_CopysetsStayBalanced(t *testing.T) {
	for zones, sizes := range map[int][]int{
		1: {4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 20, 28, 48, 47, 48, 100, 31, 25, 15, 9, 7, 5, 4, 3},
		3: {9, 15, 21, 45, 30, 12, 6, 3},
	} {
		m := newModel(t, 1, zones)
		m.grouped = true
		for _, nodes := range sizes {
			before := len(m.nodes)
			if did := m.check(nodes); nodes > before && did.merges > 0 || did.moved > 3*leastMoved(before, nodes) {
				t.Errorf("from %d to %d nodes: %+v", before, nodes, did)
			}
			if checkGathered(t, m.view(true)); nodes >= 6 && len(m.copysets.Sets) != nodes/3 {
				t.Errorf("%d nodes have %d sets", nodes, len(m.copysets.Sets))
			}
		}
	}
}

func TestPM10_ShardsThatHaveNotReportedAreNotExchanged(t *testing.T) {
	v := formedOnCopysets(make([]string, 6))
	v.Bytes, v.Weight = map[shardmap.ShardID]uint64{}, map[shardmap.ShardID]float64{}
	for shard, home := range v.Copysets.Homes {
		if home == 0 {
			v.Bytes[shard], v.Weight[shard] = 1, 1.0/6
		}
	}
	if !Regroup(v).Equal(v.Copysets) {
		t.Error("shards of unknown size were taken for empty")
	}
	for shard := range v.Copysets.Homes {
		v.Bytes[shard] = 1
	}
	if Regroup(v).Equal(v.Copysets) {
		t.Error("one set keeps all the weight")
	}
}

func TestPM10_ANodeThatKeepsItsStraysReceivesLittle(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := formed(t, rapid.IntRange(12, 48).Draw(t, "shards"), 6, make([]string, 6))
		v.Copysets = Regroup(v)
		for i, n := range v.Nodes {
			if slices.Contains(v.Copysets.Sets[1], n.ID) {
				v.Nodes[i].Condition = Closed
			}
		}
		done, _ := follow(t, v)
		for _, n := range newPlanner(done).nodes {
			if most := len(v.Records)/2 + 3; n.count() > most {
				t.Fatalf("a node has %d replicas, want at most %d", n.count(), most)
			}
		}
	})
}
