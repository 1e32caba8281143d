package placement

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/shardmap"
)

func id(i int) shardmap.NodeID { return shardmap.NodeID(fmt.Sprintf("%040d", i)) }

// formed is a cluster as it is formed: shards over the first nodes.
func formed(t interface{ Fatal(...any) }, shards, on int, zones []string) View {
	v := View{Factor: 3, Even: true}
	var first []shardmap.Weighted
	for i := range zones {
		v.Nodes = append(v.Nodes, Node{ID: id(i), Zone: zones[i]})
		if i < on {
			first = append(first, shardmap.Weighted{Node: shardmap.Node{ID: id(i), Zone: zones[i]}, Weight: 1})
		}
	}
	placed, err := shardmap.Place(shardmap.PlaceSpec{Shards: shards, ReplicationFactor: 3, Nodes: first})
	if err != nil {
		t.Fatal(err)
	}
	replica := shardmap.ReplicaID(0)
	for i, p := range placed {
		rec := shardmap.Record{Shard: shardmap.ShardID(i + 1), Arc: p.Arc}
		for _, n := range p.Nodes {
			replica++
			rec.Replicas = append(rec.Replicas, shardmap.Replica{ID: replica, Node: n, Role: shardmap.Voter})
		}
		v.Records = append(v.Records, rec)
	}
	return v
}

// after returns the view that results from some steps.
func after(v View, steps ...Step) View {
	v.Records = slices.Clone(v.Records)
	for _, s := range steps {
		rec := &v.Records[slices.IndexFunc(v.Records, func(r shardmap.Record) bool { return r.Shard == s.Shard })]
		rec.Replicas = slices.DeleteFunc(slices.Clone(rec.Replicas), func(r shardmap.Replica) bool { return r.Node == s.From || r.Node == s.To })
		if s.To != "" {
			rec.Replicas = append(rec.Replicas, shardmap.Replica{Node: s.To, Role: shardmap.Voter})
		}
	}
	return v
}

// follow starts the steps that each plan allows and ends them in any order. It checks the limits and
// that the steps come to an end.
func follow(t *rapid.T, v View) (done View, steps []Step) {
	v.Running = map[shardmap.ShardID]Step{}
	for {
		if len(v.Copysets.Sets) > 0 {
			v.Copysets = Regroup(v)
		}
		plan := Make(v)
		for _, step := range plan.Start {
			if _, twice := v.Running[step.Shard]; twice {
				t.Fatalf("%+v starts while its shard moves", step)
			}
			v.Running[step.Shard] = step
		}
		if len(v.Running) == 0 {
			if len(plan.Steps) > 0 && !slices.ContainsFunc(v.Nodes, func(n Node) bool { return n.Away || n.Condition == Closed }) {
				t.Fatalf("none of the steps starts: %v", plan.Steps)
			}
			return v, steps
		}
		if sends, receives := busiest(v); max(sends, receives) > repairsPerNode {
			t.Fatalf("a node sends %d snapshots or receives %d: %+v", sends, receives, v.Running)
		}
		step := v.Running[rapid.SampledFrom(slices.Sorted(maps.Keys(v.Running))).Draw(t, "ends")]
		if steps = append(steps, step); len(steps) > 3*len(v.Records)*v.Factor {
			t.Fatalf("it does not come to rest: %v", steps[len(steps)-6:])
		}
		delete(v.Running, step.Shard)
		v = after(v, step)
	}
}

// busiest returns the most transfers that the plans have started from one node, and to one.
func busiest(v View) (sends, receives int) {
	from, to := map[shardmap.NodeID]int{}, map[shardmap.NodeID]int{}
	for _, s := range v.Running {
		if s.To != "" && s.Shard != shardmap.SystemShard && s.Reason != Finish {
			from[s.Sender]++
			to[s.To]++
			sends, receives = max(sends, from[s.Sender]), max(receives, to[s.To])
		}
	}
	return sends, receives
}

// From three nodes to five two fifths of the replicas move, and then nothing.
func TestPM3_NewNodesGetTheirPart(t *testing.T) {
	v := formed(t, 63, 3, make([]string, 5))
	steps, stuck := All(v)
	if want := 63 * 3 * 2 / 5; len(steps) != want || len(stuck) != 0 {
		t.Errorf("%d steps, want %d; stuck: %v", len(steps), want, stuck)
	}
}

// Whatever happens to nodes and replicas, steps end, every shard has its copies on nodes
// that stay, where there are enough, and nodes hold about as much.
func TestPM1_PM2_AnythingComesToRest(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		zones := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b", "c"}), 3, 9).Draw(t, "zones")
		if rapid.Bool().Draw(t, "one zone") {
			clear(zones)
		}
		v := formed(t, rapid.IntRange(1, 24).Draw(t, "shards"), rapid.IntRange(3, len(zones)).Draw(t, "formed on"), zones)
		v.Weight = drawWeights(t, v.Records)
		if rapid.Bool().Draw(t, "copysets") {
			v.Copysets = Regroup(v)
		}
		v.Lost = map[shardmap.ReplicaID]bool{}
		staying, closed := 0, 0
		for i := range v.Nodes {
			v.Nodes[i].Condition = rapid.SampledFrom([]Condition{Open, Open, Open, Open, Closed, Unfit, Leaving}).Draw(t, "condition")
			staying += bit(v.Nodes[i].Condition != Leaving)
			closed += bit(v.Nodes[i].Condition == Closed || v.Nodes[i].Condition == Unfit)
		}
		for i, rec := range v.Records {
			if len(rec.Replicas) > 0 && rapid.IntRange(0, 5).Draw(t, "lose") == 0 {
				v.Lost[rec.Replicas[0].ID] = true
			}
			spare := slices.IndexFunc(v.Nodes, func(n Node) bool { _, on := rec.On(n.ID); return !on })
			switch cut := rapid.IntRange(0, 5).Draw(t, "cut short"); {
			case cut == 0:
				v.Records[i].Replicas = rec.Replicas[1:]
			case cut <= 2 && spare >= 0:
				v.Records[i].Replicas = append(rec.Replicas, shardmap.Replica{ID: 999, Node: v.Nodes[spare].ID, Role: shardmap.Role(cut)})
			}
		}
		done, _ := follow(t, v)
		for _, rec := range done.Records {
			if closed == 0 && staying >= v.Factor {
				for _, r := range rec.Replicas {
					if done.Lost[r.ID] || newPlanner(done).node(r.Node).Condition == Leaving {
						t.Fatalf("shard %d stays on node %s: %v", rec.Shard, r.Node, rec.Replicas)
					}
				}
				if len(rec.Replicas) != v.Factor {
					t.Fatalf("shard %d has %d copies", rec.Shard, len(rec.Replicas))
				}
			}
			for i, r := range rec.Replicas {
				if slices.ContainsFunc(rec.Replicas[:i], func(o shardmap.Replica) bool { return o.Node == r.Node }) {
					t.Fatalf("shard %d has two copies on one node", rec.Shard)
				}
			}
		}
	})
}

// An exchange between a node with two replicas and one with one is finished, and not begun again and
// again from either side.
func TestPM1_HalfAnExchangeIsNotTakenBack(t *testing.T) {
	v := formed(t, 3, 3, slices.Repeat([]string{"a"}, 5))
	for i := range v.Records {
		v.Records[i].Replicas = v.Records[i].Replicas[1:]
	}
	v.Weight = map[shardmap.ShardID]float64{1: 5.0 / 60, 2: 5.0 / 60, 3: 50.0 / 60}
	if steps, _ := All(v); len(steps) > 9 {
		t.Errorf("%d steps for 9 replicas, at last %v", len(steps), steps[len(steps)-2:])
	}
}

// drawWeights is some shards with most of the data, or none.
func drawWeights(t *rapid.T, records []shardmap.Record) map[shardmap.ShardID]float64 {
	weights, sum := make(map[shardmap.ShardID]float64), 0.0
	for _, rec := range records {
		weights[rec.Shard] = float64(rapid.SampledFrom([]int{0, 1, 1, 2, 5, 50}).Draw(t, "weight"))
		sum += weights[rec.Shard]
	}
	for shard := range weights {
		weights[shard] /= max(1, sum)
	}
	return weights
}

// At rest nodes hold as many replicas each, and no two of them would come much nearer to each
// other in weight by an exchange.
func TestWeightsAreEvenedOut(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := formed(t, rapid.IntRange(8, 30).Draw(t, "shards"), 3, make([]string, rapid.IntRange(4, 7).Draw(t, "nodes")))
		v.Weight = drawWeights(t, v.Records)
		done, _ := follow(t, v)
		p := newPlanner(done)
		for _, from := range done.Nodes {
			for _, to := range done.Nodes {
				from, to := p.node(from.ID), p.node(to.ID)
				if from.count() > to.count()+1 {
					t.Fatalf("two nodes hold %d and %d replicas", from.count(), to.count())
				}
				gap := from.weight - to.weight
				for _, a := range onlyOn(done, from.ID, to.ID) {
					for _, b := range onlyOn(done, to.ID, from.ID) {
						nearer := gap - math.Abs(gap-2*(v.Weight[a]-v.Weight[b]))
						if nearer > 0.21*float64(v.Factor)/float64(len(v.Nodes)) {
							t.Fatalf("two nodes differ by %.2f, and %.2f of it could be evened out", gap, nearer)
						}
					}
				}
			}
		}
	})
}

// onlyOn are the shards that the first node holds and the second one does not.
func onlyOn(v View, here, notThere shardmap.NodeID) (shards []shardmap.ShardID) {
	for _, rec := range v.Records {
		_, on := rec.On(here)
		if _, there := rec.On(notThere); on && !there {
			shards = append(shards, rec.Shard)
		}
	}
	return shards
}

// A step is the answer to one thing that is wrong.
func TestStepsHaveReasons(t *testing.T) {
	three, four := make([]string, 3), make([]string, 4)
	for name, c := range map[string]struct {
		view   View
		change func(*View)
		want   Step
		ok     bool
	}{
		"at rest":                     {formed(t, 1, 3, three), func(*View) {}, Step{}, false},
		"drained, with no other node": {formed(t, 1, 3, three), func(v *View) { v.Nodes[0].Condition = Leaving }, Step{}, false},
		"drained":                     {formed(t, 1, 3, four), func(v *View) { v.Nodes[0].Condition = Leaving }, Step{Shard: 1, From: id(0), To: id(3), Reason: Leave}, true},
		"lost, with no other node: it is removed": {formed(t, 1, 3, three),
			func(v *View) { v.Lost = map[shardmap.ReplicaID]bool{v.Records[0].Replicas[1].ID: true} },
			Step{Shard: 1, Reason: Lost}, true},
		"and made again": {formed(t, 1, 3, three), func(v *View) {
			v.Records[0].Replicas = slices.DeleteFunc(v.Records[0].Replicas,
				func(r shardmap.Replica) bool { return r.Node == id(1) })
		},
			Step{Shard: 1, To: id(1), Reason: Missing}, true},
		"the only zone twice": {formed(t, 1, 3, []string{"a", "a", "b", "c"}), func(*View) {}, Step{Shard: 1, To: id(3), Reason: Spread}, true},
	} {
		t.Run(name, func(t *testing.T) {
			c.change(&c.view)
			var got Step
			start := Make(c.view).Start
			ok := len(start) > 0
			if ok {
				got = start[0]
				got.Sender = ""
			}
			if name == "lost, with no other node: it is removed" {
				c.want.From = c.view.Records[0].Replicas[1].Node
			}
			if c.want.Reason == Spread {
				c.want.From = got.From // either of the two
			}
			if got != c.want || ok != c.ok {
				t.Errorf("%+v, %v; want %+v, %v", got, ok, c.want, c.ok)
			}
		})
	}
}
