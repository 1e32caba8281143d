package health

import (
	"strings"
	"testing"
	"time"
)

// With many shards the headline stays a line.
func TestManyShardsWithoutALeaderAreCounted(t *testing.T) {
	s := &Report{Shards: make([]Shard, 7)}
	for n, want := range map[int]string{
		1: "shard 0 has no serving leader", 3: "shards 0, 0, 0 have no serving leader", 7: "7 of 7 shards have no serving leader",
	} {
		for i := range s.Shards {
			s.Shards[i].Leader, s.Shards[i].Ready = &NodeRef{}, i >= n
		}
		if got := s.unserved(nil); len(got) != 1 || got[0].What != want || got[0].Hint == "" {
			t.Errorf("%d shards: %+v", n, got)
		}
	}
}

// Who lost its data directory is there again as another node: starting it once
// more helps nobody.
func TestANodeWhoseAddressIsTakenIsToldApart(t *testing.T) {
	node := func(id, name, address string, reachable bool) Node {
		return Node{NodeRef: NodeRef{ID: id, Name: name, Address: address}, Reachable: reachable}
	}
	s := &Report{
		Nodes:  []Node{node("aa", "n1", "h:1", false), node("bb", "n1", "h:1", true), node("cc", "n2", "h:2", false)},
		Shards: []Shard{{Leader: &NodeRef{}, Ready: true}},
	}
	got := s.findProblems()
	if len(got) != 3 || got[2].Code != MinorityView || got[0].What != "n1 is not reachable, and another node, bb, has its address" || got[1].What != "n2 is not reachable" ||
		!strings.Contains(got[0].Hint, "kvctl node replace") {
		t.Errorf("%+v", got)
	}
}

// What to save, and how, depends on whether a shard has a majority left.
func TestTheWayOutOfLostDisks(t *testing.T) {
	node := func(id, address string, reachable bool) Node {
		return Node{NodeRef: NodeRef{ID: id, Name: id, Address: address}, Reachable: reachable}
	}
	replica := func(state string) Replica { return Replica{Role: "voter", State: state} }
	s := &Report{
		Nodes:  []Node{node("a", "h:1", true), node("b", "h:2", false), node("c", "h:3", false), node("b2", "h:2", true), node("c2", "h:3", true)},
		Shards: []Shard{{ID: 1, Leader: &NodeRef{}, Ready: true, Replicas: []Replica{replica("leader"), replica("follower"), replica("")}}},
	}
	for _, p := range s.findProblems() {
		if !strings.Contains(p.Hint, "kvctl node replace") {
			t.Errorf("with a majority: %+v", p)
		}
	}
	s.Shards[0].Leader, s.Shards[0].Replicas[1].State = nil, ""
	problems := s.findProblems()
	for _, p := range problems {
		if !strings.Contains(p.Hint, "kvctl export --level any") || !strings.Contains(p.Hint, "the most recent writes may be lost") || strings.Contains(p.Hint, "bring back") {
			t.Errorf("without: %+v", p)
		}
	}
	if len(problems) != 3 {
		t.Errorf("%+v", problems)
	}
}

func TestTheHintForANodeThatIsBeingReplaced(t *testing.T) {
	for _, addressTaken := range []bool{false, true} {
		r := healthy()
		r.Nodes[2].Reachable = false
		r.Nodes[2].Node.Draining = true
		if addressTaken {
			r.Nodes[3].Node.Address = r.Nodes[2].Node.Address
		}
		hints := strings.Join(Diagnose(r, time.Time{}).Hints(), "\n")
		if !strings.Contains(hints, " is being replaced") || strings.Contains(hints, "restart kvnode on the unreachable node") {
			t.Errorf("address taken: %t: %s", addressTaken, hints)
		}
	}
}
