package placement

import (
	"cmp"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// Condition says what becomes of the replicas that a node holds.
type Condition uint8

// The conditions.
const (
	Open    Condition = iota // keeps its replicas and takes more
	Closed                   // keeps them and takes none, for a moment
	Unfit                    // the same, and replicas that it is still getting are given up
	Leaving                  // gives them all away: it is drained, or lost
)

// Node is a node of the cluster.
type Node struct {
	ID        shardmap.NodeID
	Zone      string
	Condition Condition
}

// View is the cluster as a plan sees it.
type View struct {
	Factor  int // voters that each shard should have
	Records []shardmap.Record
	Nodes   []Node
	// Lost are replicas that do not run any more though their nodes do.
	Lost map[shardmap.ReplicaID]bool
	// Later are shards that are left as they are for now: they have no leader, or what they
	// need takes long, and the others do not wait for them.
	Later map[shardmap.ShardID]bool
	// Even has replicas spread over zones, and nodes hold about as many each.
	Even bool
	// Weight is each shard's part of the cluster's data and writes, all of which are 1, or
	// less where there is little of either. Nodes with as many replicas each exchange some by it.
	Weight map[shardmap.ShardID]float64
}

// Reason says what a step is good for.
type Reason uint8

// String is the reason in a word, as operators and their programs see it.
func (r Reason) String() string {
	return [...]string{"", "finish", "missing", "lost", "leave", "spread", "even"}[r]
}

// The reasons, the most urgent one first.
const (
	Finish  Reason = iota + 1 // a move was cut short, or the replication factor was lowered
	Missing                   // the shard has too few replicas
	Lost                      // the replica does not run any more
	Leave                     // its node is drained, or lost
	Spread                    // two replicas share a zone, and need not
	Even                      // its node holds more than others
)

// Step is one move of a replica. From is empty where one is added, To where one is removed.
type Step struct {
	Shard    shardmap.ShardID
	From, To shardmap.NodeID
	Reason   Reason
}

// maxSteps bounds how far ahead All looks.
const maxSteps = 1000

// All returns the steps that would follow each other if nothing else changed.
func All(v View) (steps, stuck []Step) {
	p := newPlanner(v)
	for len(steps) < maxSteps {
		step, ok, held := p.next()
		if !ok {
			return steps, held
		}
		steps = append(steps, step)
		p.apply(step)
	}
	return steps, nil
}

// Together returns steps that can be taken at the same time, the most urgent first. No node
// gives away two replicas or gets two, and at most half of the nodes get one. The system shard
// moves alone: who decides may be another node afterwards.
func Together(v View) (steps []Step) {
	p := newPlanner(v)
	for len(steps) < max(1, len(v.Nodes)/2) {
		step, ok, _ := p.next()
		if !ok || step.Shard == shardmap.SystemShard && len(steps) > 0 {
			break
		}
		steps = append(steps, step)
		if step.Shard == shardmap.SystemShard {
			break
		}
		p.apply(step)
		p.moving[step.Shard], p.gives[step.From], p.gets[step.To] = true, step.From != "", step.To != ""
	}
	return steps
}

// planner is a view with what is counted in it.
type planner struct {
	View
	nodes map[shardmap.NodeID]Node
	burden
	settled map[shardmap.ShardID]bool // nothing is wrong with its copies and zones
	// What is under way, and keeps others waiting.
	moving      map[shardmap.ShardID]bool
	gives, gets map[shardmap.NodeID]bool
}

func newPlanner(v View) *planner {
	p := &planner{View: v, nodes: make(map[shardmap.NodeID]Node), burden: newBurden(), settled: make(map[shardmap.ShardID]bool),
		moving: make(map[shardmap.ShardID]bool), gives: make(map[shardmap.NodeID]bool), gets: make(map[shardmap.NodeID]bool)}
	p.Records = slices.Clone(v.Records)
	p.Nodes = slices.SortedFunc(slices.Values(v.Nodes), func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	for _, n := range p.Nodes {
		p.nodes[n.ID] = n
	}
	for i, rec := range p.Records {
		p.Records[i] = rec.Clone()
		for _, r := range rec.Replicas {
			p.add(r.Node, 1, p.Weight[rec.Shard])
		}
	}
	return p
}

// waits reports whether a step has to wait for one that is under way.
func (p *planner) waits(s Step) bool { return p.moving[s.Shard] || p.gives[s.From] || p.gets[s.To] }

func (p *planner) next() (next Step, ok bool, stuck []Step) {
	later := false
	for _, rec := range p.Records {
		if p.Later[rec.Shard] || p.settled[rec.Shard] {
			continue
		}
		step, wanted := p.forCopies(rec)
		switch {
		case !wanted:
		case step.From == "" && step.To == "" || step.Reason == Leave && step.To == "":
			stuck = append(stuck, step)
		case p.waits(step):
			later = true
		case !ok || step.Reason < next.Reason:
			next, ok = step, true
		}
	}
	if ok || later || len(stuck) > 0 || !p.Even {
		return next, ok, stuck
	}
	for _, rec := range p.Records {
		if p.Later[rec.Shard] || p.settled[rec.Shard] {
			continue
		}
		if next, ok = p.forZones(rec); ok {
			return next, !p.waits(next), nil
		}
		p.settled[rec.Shard] = true
	}
	next, ok = p.forBalance()
	return next, ok, nil
}

// forCopies is what a shard needs to have its number of copies, on nodes that stay.
func (p *planner) forCopies(rec shardmap.Record) (s Step, wanted bool) {
	s.Shard = rec.Shard
	learner := slices.IndexFunc(rec.Replicas, func(r shardmap.Replica) bool { return r.Role == shardmap.Learner })
	voters := len(rec.Replicas)
	if learner >= 0 {
		voters--
	}
	worst := p.worst(rec)
	switch {
	case learner >= 0 && (p.leaves(rec.Replicas[learner]) || p.nodes[rec.Replicas[learner].Node].Condition == Unfit):
		s.Reason, s.From = Finish, rec.Replicas[learner].Node
	case learner >= 0 && p.nodes[rec.Replicas[learner].Node].Condition == Closed:
		return s, false // it goes on there in a moment, or is given up
	case learner >= 0:
		s.Reason, s.To = Finish, rec.Replicas[learner].Node
		if voters >= p.Factor {
			s.From = worst.Node
		}
	case voters > p.Factor:
		s.Reason, s.From = Finish, worst.Node
	case voters < p.Factor:
		s.Reason, s.To = Missing, p.place(rec, "")
	case p.Lost[worst.ID] && p.nodes[worst.Node].Condition != Leaving:
		// Without another node it goes first, and is made again where it was.
		s.Reason, s.From, s.To = Lost, worst.Node, p.place(rec, worst.Node)
	case p.leaves(worst):
		s.Reason, s.From, s.To = Leave, worst.Node, p.place(rec, worst.Node)
	default:
		return s, false
	}
	return s, true
}

// leaves reports whether a replica has to go from where it is.
func (p *planner) leaves(r shardmap.Replica) bool {
	n, known := p.nodes[r.Node]
	return !known || n.Condition == Leaving || p.Lost[r.ID]
}

// worst is the voter that a shard misses least: one that is lost, then one that has to go,
// then a surplus one on an unhealthy node, then one that shares its zone, then one on the fullest node.
func (p *planner) worst(rec shardmap.Record) (worst shardmap.Replica) {
	order := func(r shardmap.Replica) []int {
		unwell := len(rec.Replicas) > p.Factor && p.nodes[r.Node].Condition != Open
		return []int{bit(p.Lost[r.ID]), bit(p.leaves(r)), bit(unwell), p.inZone(rec, p.nodes[r.Node].Zone, r.Node), p.count[r.Node]}
	}
	for _, r := range rec.Replicas {
		if r.Role == shardmap.Voter && (worst.ID == 0 || slices.Compare(order(r), order(worst)) > 0) {
			worst = r
		}
	}
	return worst
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// inZone counts the replicas of a shard in a zone, but for the one on a node.
func (p *planner) inZone(rec shardmap.Record, zone string, but shardmap.NodeID) (n int) {
	for _, r := range rec.Replicas {
		if r.Node != but && p.nodes[r.Node].Zone == zone && !p.leaves(r) {
			n++
		}
	}
	return n
}

// place is the node for a new replica, which replaces the one on a node if that is given:
// in the zone with the fewest others, and there the one that holds least. Empty: none.
func (p *planner) place(rec shardmap.Record, instead shardmap.NodeID) (best shardmap.NodeID) {
	for _, n := range p.Nodes {
		if _, holds := rec.On(n.ID); holds || n.Condition != Open {
			continue
		}
		if best == "" || cmp.Or(cmp.Compare(p.inZone(rec, n.Zone, instead), p.inZone(rec, p.nodes[best].Zone, instead)),
			cmp.Compare(p.count[n.ID], p.count[best]), cmp.Compare(p.weight[n.ID], p.weight[best])) < 0 {
			best = n.ID
		}
	}
	return best
}

// forZones moves a replica out of a zone that has more of its shard than another would.
func (p *planner) forZones(rec shardmap.Record) (s Step, ok bool) {
	from := p.worst(rec)
	to := p.place(rec, from.Node)
	if to == "" || p.inZone(rec, p.nodes[to].Zone, from.Node) >= p.inZone(rec, p.nodes[from.Node].Zone, from.Node) {
		return s, false
	}
	return Step{Shard: rec.Shard, From: from.Node, To: to, Reason: Spread}, true
}

// worthwhile is how much nearer an exchange has to bring two nodes to each other, as a part of
// what each node would hold if all held the same.
const worthwhile = 0.2

// forBalance moves a replica from one of the fullest nodes to one of the emptiest. Where nodes
// hold as many each, two exchange replicas; the second one follows from the first.
func (p *planner) forBalance() (Step, bool) {
	t, ok := p.byCount(p.transfers)
	if !ok {
		var back transfer
		t, back, ok = p.byWeight(p.transfers, worthwhile*float64(p.Factor)/float64(len(p.Nodes)))
		// The node with fewer gives first: then the two differ by two or more, which is all that
		// tells the next plan to go on with the exchange.
		if back.shard != 0 && p.count[t.from] > p.count[t.to] {
			t = back
		}
	}
	if !ok {
		return Step{}, false
	}
	return Step{Shard: t.shard, From: t.from, To: t.to, Reason: Even}, true
}

// transfers are the replicas that can go to another node without a loss of zones.
func (p *planner) transfers(wanted func(from, to shardmap.NodeID) bool, yield func(transfer)) {
	targets := make(map[shardmap.NodeID][]Node)
	for _, from := range p.Nodes {
		for _, to := range p.Nodes {
			if to.Condition == Open && !p.gets[to.ID] && !p.gives[from.ID] && wanted(from.ID, to.ID) {
				targets[from.ID] = append(targets[from.ID], to)
			}
		}
	}
	if len(targets) == 0 {
		return
	}
	for _, rec := range p.Records {
		if p.Later[rec.Shard] || p.moving[rec.Shard] {
			continue
		}
		for _, r := range rec.Replicas {
			for _, to := range targets[r.Node] {
				if _, there := rec.On(to.ID); !there && p.sparesZones(rec, r.Node, to) {
					yield(transfer{rec.Shard, r.Node, to.ID, p.Weight[rec.Shard]})
				}
			}
		}
	}
}

// sparesZones reports whether a shard is spread as well over zones after a replica has moved.
func (p *planner) sparesZones(rec shardmap.Record, from shardmap.NodeID, to Node) bool {
	zone := p.nodes[from].Zone
	return to.Zone == zone || p.inZone(rec, to.Zone, from) <= p.inZone(rec, zone, from)
}

// apply does a step on the view.
func (p *planner) apply(s Step) {
	i := slices.IndexFunc(p.Records, func(r shardmap.Record) bool { return r.Shard == s.Shard })
	rec := &p.Records[i]
	delete(p.settled, s.Shard)
	if s.From != "" {
		rec.Replicas = slices.DeleteFunc(rec.Replicas, func(r shardmap.Replica) bool { return r.Node == s.From })
		p.add(s.From, -1, -p.Weight[s.Shard])
	}
	if s.To == "" {
		return
	}
	if at := slices.IndexFunc(rec.Replicas, func(r shardmap.Replica) bool { return r.Node == s.To }); at >= 0 {
		rec.Replicas[at].Role = shardmap.Voter
		return
	}
	rec.Replicas = append(rec.Replicas, shardmap.Replica{Node: s.To, Role: shardmap.Voter})
	p.add(s.To, 1, p.Weight[s.Shard])
}
