package placement

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringfort/ringfort/shardmap"
)

// away returns the view in which a node is unreachable.
func away(v View, node int, condition Condition) View {
	v.Nodes = slices.Clone(v.Nodes)
	v.Nodes[node].Away, v.Nodes[node].Condition = true, condition
	v.Paused = map[shardmap.ShardID]bool{}
	for _, rec := range v.Records {
		_, v.Paused[rec.Shard] = rec.On(id(node))
	}
	return v
}

func running(steps ...Step) map[shardmap.ShardID]Step {
	byShard := map[shardmap.ShardID]Step{}
	for _, s := range steps {
		byShard[s.Shard] = s
	}
	return byShard
}

func TestPM4_AllReplicasOfALostNodeAreRepairedAtOnce(t *testing.T) {
	whole := formed(t, 60, 30, make([]string, 30))
	for dead := range whole.Nodes {
		v := away(whole, dead, Leaving)
		v.Even = false
		plan := Make(v)
		if len(plan.Start) < 6 || len(plan.Start) != len(plan.Steps) {
			t.Errorf("node %d: %d of %d repairs start", dead, len(plan.Start), len(plan.Steps))
		}
		for _, s := range plan.Start {
			if _, holds := v.Records[s.Shard-1].On(s.Sender); !holds || s.Sender == id(dead) {
				t.Errorf("node %d: the sender of %+v has no data", dead, s)
			}
		}
	}
}

func TestPM4_TransfersAreLimitedPerSenderAndReceiver(t *testing.T) {
	grown := formed(t, 24, 3, make([]string, 12))
	leaderOnly := grown
	leaderOnly.Senders = map[shardmap.ShardID][]shardmap.NodeID{}
	for _, rec := range grown.Records {
		leaderOnly.Senders[rec.Shard] = []shardmap.NodeID{id(0)}
	}
	for name, c := range map[string]struct {
		view            View
		transfers, each int
	}{
		"three senders":         {grown, 3, transfersPerNode},
		"one sender":            {leaderOnly, 1, transfersPerNode},
		"one receiver":          {formed(t, 24, 8, make([]string, 9)), 1, transfersPerNode},
		"repairs, two senders":  {away(grown, 0, Leaving), 4, repairsPerNode},
		"repairs, one receiver": {away(formed(t, 24, 3, make([]string, 4)), 0, Leaving), 2, repairsPerNode},
	} {
		v := c.view
		v.Running = running(Make(v).Start...)
		again := Make(v).Start
		delete(v.Running, shardmap.SystemShard)
		again = slices.DeleteFunc(again, func(s Step) bool { return s.Shard == shardmap.SystemShard })
		if sends, receives := busiest(v); len(v.Running) != c.transfers || max(sends, receives) != c.each || len(again) > 0 {
			t.Errorf("%s: %d transfers start, up to %d from a node and %d to one, and then %v", name, len(v.Running), sends, receives, again)
		}
	}
}

func TestPM4_ARepairGoesBeforeRebalancing(t *testing.T) {
	v := formed(t, 24, 6, make([]string, 12))
	v.Running = running(Make(v).Start...)
	if len(v.Running) < 6 {
		t.Fatalf("only %d moves keep the senders busy", len(v.Running))
	}
	v = away(v, 0, Leaving)
	if start := Make(v).Start; len(start) == 0 || slices.ContainsFunc(start, func(s Step) bool { return s.Reason != Leave }) {
		t.Errorf("beside the rebalancing, %+v start", start)
	}
	// Only one node may send the dead node's shards, so most repairs wait while other nodes are idle.
	v.Running, v.Senders = nil, map[shardmap.ShardID][]shardmap.NodeID{}
	for _, rec := range v.Records {
		if v.Senders[rec.Shard] = []shardmap.NodeID{rec.Replicas[0].Node}; v.Paused[rec.Shard] {
			v.Senders[rec.Shard] = []shardmap.NodeID{id(1)}
		}
	}
	if start := Make(v).Start; len(start) == 0 || slices.ContainsFunc(start, func(s Step) bool { return s.Reason != Leave }) {
		t.Errorf("while repairs wait, %+v start", start)
	}
}

// Whichever node is away while a cluster grows, the moves before and after its return are together
// no more than growth needs.
func TestPM5_TheReturnOfANodeUndoesNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		old := rapid.IntRange(3, 8).Draw(t, "formed on")
		whole := formed(t, rapid.IntRange(8, 30).Draw(t, "shards"), old, make([]string, old+rapid.IntRange(1, 4).Draw(t, "added")))
		absent := rapid.IntRange(0, len(whole.Nodes)-1).Draw(t, "away")
		v := away(whole, absent, rapid.SampledFrom([]Condition{Closed, Unfit}).Draw(t, "condition"))
		done, before := follow(t, v)
		for _, s := range before {
			if v.Paused[s.Shard] || s.To == id(absent) {
				t.Fatalf("%+v needs the node that is away", s)
			}
		}
		done.Nodes, done.Paused = whole.Nodes, nil
		_, later := follow(t, done)
		steps := append(before, later...)
		for _, s := range steps {
			if slices.ContainsFunc(steps, func(o Step) bool { return o.To == s.From }) {
				t.Fatalf("node %s both gives and receives: %+v", s.From, steps)
			}
		}
	})
}

func TestPM5_OtherShardsMoveWhileANodeIsAway(t *testing.T) {
	for _, absent := range []int{0, 9} { // one with replicas, and one without
		if len(Make(away(formed(t, 24, 8, make([]string, 10)), absent, Closed)).Start) == 0 {
			t.Errorf("nothing moves while node %d is away", absent)
		}
	}
}

func TestPM6_AMoveKeepsItsSource(t *testing.T) {
	for source := range 3 {
		for _, role := range []shardmap.Role{shardmap.Learner, shardmap.Voter} {
			v := formed(t, 1, 3, make([]string, 5))
			v.Records[0].Replicas = append(v.Records[0].Replicas, shardmap.Replica{ID: 9, Node: id(3), Role: role})
			begun := Step{Shard: 1, From: id(source), To: id(3), Sender: id(2)}
			v.Recorded = running(begun)
			other := (source + 1) % 3
			draining := away(v, other, Leaving)
			draining.Nodes[other].Away = false
			for name, c := range map[string]struct {
				view  View
				from  int
				stops bool
			}{
				"nothing has changed":   {v, source, false},
				"another voter is away": {away(v, other, Unfit), source, false},
				"another voter drains":  {draining, source, false},
				"the source is dead":    {away(v, source, Leaving), source, false},
				"another voter is dead": {away(v, other, Leaving), other, role == shardmap.Learner},
			} {
				if start := Make(c.view).Start; len(start) != 1 || start[0].From != id(c.from) || start[0].Reason != Finish {
					t.Errorf("%s: the move of a %s from node %d resumes as %+v", name, role, source, start)
				}
				c.view.Running = running(begun)
				if plan := Make(c.view); len(plan.Repair) != bit(c.stops) || len(plan.Unfit)+len(plan.Start) > 0 {
					t.Errorf("%s: while the move of a %s from node %d runs, the plan is %+v", name, role, source, plan)
				}
			}
		}
	}
}

func TestPM6_AMoveToAnUnfitNodeIsAbandoned(t *testing.T) {
	for condition, abandoned := range map[Condition]bool{Open: false, Closed: false, Unfit: true, Leaving: true} {
		v := formed(t, 1, 3, make([]string, 4))
		v.Records[0].Replicas = append(v.Records[0].Replicas, shardmap.Replica{ID: 9, Node: id(3), Role: shardmap.Learner})
		v.Nodes[3].Condition = condition
		if start := Make(v).Start; slices.Equal(start, []Step{{Shard: 1, From: id(3), Reason: Finish}}) != abandoned {
			t.Errorf("condition %d: %+v start", condition, start)
		}
		v.Running = running(Step{Shard: 1, From: id(0), To: id(3)})
		if unfit := Make(v).Unfit; len(unfit) != bit(abandoned) {
			t.Errorf("condition %d: the moves of %v stop", condition, unfit)
		}
	}
}

func TestPM6_ARepairStopsAMoveToAnUnfitNode(t *testing.T) {
	v := formed(t, 1, 3, make([]string, 4))
	v.Records[0].Replicas = append(v.Records[0].Replicas, shardmap.Replica{ID: 9, Node: id(3), Role: shardmap.Learner})
	v.Nodes[3].Condition = Unfit
	v.Nodes[1].Condition, v.Nodes[1].Away = Leaving, true
	v.Running = running(Step{Shard: 1, From: id(0), To: id(3), Reason: Requested})
	if plan := Make(v); !slices.Contains(plan.Repair, 1) {
		t.Errorf("the plan is %+v", plan)
	}
}

// BenchmarkPlan plans for 300 nodes and 1,200 shards whose weights differ fourfold.
func BenchmarkPlan(b *testing.B) {
	cluster := func(on int, zones ...string) View {
		v := formed(b, 1200, on, slices.Repeat(zones, 300/len(zones)))
		v.Weight = map[shardmap.ShardID]float64{}
		for i, rec := range v.Records {
			v.Weight[rec.Shard] = float64(int(1)<<(i*i%7%3)) / 2600
		}
		return v
	}
	raised := cluster(300, "a", "b", "c")
	raised.Factor = 5
	for _, c := range []struct {
		name string
		view View
	}{
		{"formed", cluster(300, "a", "b", "c")},
		{"unequal zones", cluster(300, "a", "b", "b", "b", "c", "c")},
		{"grown from 3", cluster(3, "")},
		{"grown from 150", cluster(150, "a", "b", "c")},
		{"node lost", away(cluster(300, "a", "b", "c"), 7, Leaving)},
		{"factor raised", raised},
	} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				Make(c.view)
			}
		})
	}
}

func TestANodeReceivesOnlyWhatFitsOnItsDisk(t *testing.T) {
	grown := formed(t, 6, 3, make([]string, 4))
	grown.Bytes = map[shardmap.ShardID]uint64{2: 40, 3: 40, 4: 40, 5: 40, 6: 40}
	grown.Nodes[3].Room = 100
	for name, v := range map[string]View{"rebalancing": grown, "repair": away(grown, 0, Leaving)} {
		received := uint64(0)
		plan := Make(v)
		for _, s := range plan.Steps {
			received += v.Bytes[s.Shard]
		}
		if received != 80 || name == "repair" && len(plan.Stuck) != 3 {
			t.Errorf("%s: the node receives %d bytes: %+v", name, received, plan)
		}
	}
}
