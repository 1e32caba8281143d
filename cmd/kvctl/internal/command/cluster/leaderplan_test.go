package cluster

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringfort/ringfort/cluster/health"
)

// leadersOf makes a status of nodes n0… and shards with voters and leaders by number;
// -1 is none.
func leadersOf(nodes int, voters [][]int, leaders []int) *health.Report {
	s := &health.Report{}
	for i := range nodes {
		s.Nodes = append(s.Nodes, health.Node{NodeRef: health.NodeRef{Name: fmt.Sprint("n", i), ID: fmt.Sprint("id", i)}, Reachable: true, Replicas: 1})
	}
	for i, of := range voters {
		shard := health.Shard{ID: uint64(i + 1)}
		for _, n := range of {
			shard.Replicas = append(shard.Replicas, health.Replica{NodeID: s.Nodes[n].ID, Role: "voter", Ready: true})
		}
		if leaders[i] >= 0 {
			shard.Leader = &s.Nodes[leaders[i]].NodeRef
		}
		s.Shards = append(s.Shards, shard)
	}
	return s
}

// Of all ways to choose leaders the plan takes one that is as even as any, and when it
// was carried out there is nothing to do.
func TestLeadersAreSpreadAsEvenlyAsCanBe(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 3))
		nodes, shards := 1+rng.IntN(5), 1+rng.IntN(6)
		var voters [][]int
		var leaders []int
		for range shards {
			voters = append(voters, rng.Perm(nodes)[:1+rng.IntN(min(3, nodes))])
			leaders = append(leaders, voters[len(voters)-1][0])
			if rng.IntN(8) == 0 {
				leaders[len(leaders)-1] = -1
			}
		}
		best := 1 << 30
		var choose func(i int, counts []int)
		choose = func(i int, counts []int) {
			if i == shards {
				sum := 0
				for _, c := range counts {
					sum += c * c
				}
				best = min(best, sum)
				return
			}
			if leaders[i] < 0 {
				choose(i+1, counts)
				return
			}
			for _, n := range voters[i] {
				counts[n]++
				choose(i+1, counts)
				counts[n]--
			}
		}
		choose(0, make([]int, nodes))
		moves, counts := planLeaders(leadersOf(nodes, voters, leaders))
		for _, m := range moves {
			i := int(m.Shard - 1)
			if m.From.Name != fmt.Sprint("n", leaders[i]) || m.From == m.To {
				t.Fatalf("seed %d: %+v of leaders %v", seed, m, leaders)
			}
			for n := range nodes {
				if m.To.Name == fmt.Sprint("n", n) {
					leaders[i] = n
				}
			}
			if !slices.Contains(voters[i], leaders[i]) {
				t.Fatalf("seed %d: shard %d has no voter at %s", seed, m.Shard, m.To.Name)
			}
		}
		sum := 0
		for i, c := range counts {
			led := 0
			for _, l := range leaders {
				if l == i {
					led++
				}
			}
			if led != c.Leaders {
				t.Fatalf("seed %d: %s leads %d, not %d", seed, c.Name, led, c.Leaders)
			}
			sum += led * led
		}
		if sum != best {
			t.Errorf("seed %d: voters %v, leaders %v", seed, voters, leaders)
		}
		if again, _ := planLeaders(leadersOf(nodes, voters, leaders)); len(again) > 0 {
			t.Errorf("seed %d: then %v", seed, again)
		}
	}
}

// Nothing is handed to a node or a replica that could not lead, nor more than it takes.
func TestLeadersGoToWhoCanLead(t *testing.T) {
	all := [][]int{{0, 1, 2}, {0, 1, 2}, {0, 1, 2}, {0, 1, 2}}
	spoiled := map[string]func(*health.Report){
		"n1 away":        func(s *health.Report) { s.Nodes[1].Reachable = false },
		"n1 full":        func(s *health.Report) { s.Nodes[1].Level = "low" },
		"n1 hangs":       func(s *health.Report) { s.Nodes[1].Hangs = true },
		"n1 learns":      func(s *health.Report) { each(s, func(r *health.Replica) { r.Role = "learner" }) },
		"n1 is silent":   func(s *health.Report) { each(s, func(r *health.Replica) { r.Ready = false }) },
		"n1 has trouble": func(s *health.Report) { each(s, func(r *health.Replica) { r.Problem = "x" }) },
	}
	for name, spoil := range spoiled {
		s := leadersOf(3, all, []int{0, 0, 0, 0})
		spoil(s)
		moves, _ := planLeaders(s)
		if len(moves) != 2 || moves[0].To.Name != "n2" || moves[1].To.Name != "n2" {
			t.Errorf("%s: %+v", name, moves)
		}
	}
	// Who answers and is passed over is named.
	for name, want := range map[string]string{
		"n1 away": "[]", "n1 full": "[n1 is skipped: it is low on disk space]", "n1 hangs": "[n1 is skipped: its disk is stalled]",
	} {
		s := leadersOf(3, all, []int{0, 0, 0, 0})
		spoiled[name](s)
		if got := fmt.Sprint(leftOut(s)); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
	if moves, _ := planLeaders(leadersOf(3, all, []int{0, 0, 0, 1})); len(moves) != 1 || moves[0].To.Name != "n2" {
		t.Errorf("%+v", moves)
	}
}

func each(s *health.Report, spoil func(*health.Replica)) {
	for i := range s.Shards {
		for j := range s.Shards[i].Replicas {
			if r := &s.Shards[i].Replicas[j]; r.NodeID == s.Nodes[1].ID {
				spoil(r)
			}
		}
	}
}
