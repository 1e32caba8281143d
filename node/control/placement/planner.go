package placement

import (
	"cmp"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// This file has the model of a cluster on which a plan takes its steps, and the limits that decide
// which of them start.

const (
	// transfersPerNode is how many snapshots a node sends at a time, and how many it receives. One
	// transfer can use all of a node's --snapshot-rate, so more would only make each take longer.
	transfersPerNode = 1
	// repairsPerNode replaces that limit for repairs. It is higher, so that rebalancing never
	// occupies the place that a repair needs.
	repairsPerNode = 2
)

// planner holds the cluster as it will be after the running and planned steps.
type planner struct {
	View
	Plan
	nodes  []*node // the members of the cluster, by id
	byID   map[shardmap.NodeID]*node
	shards []*shard
	sets   []*copyset
	behind bool // a step that restores a copy waits, so no rebalancing starts
}

type node struct {
	Node
	zone            int
	set             *copyset // nil if it is in none
	shards          []*shard
	weight          float64
	sends, receives int
	expects, owes   bool // a step that waits gives it a replica, or takes one away
}

type shard struct {
	id      shardmap.ShardID
	weight  float64
	bytes   uint64
	home    *copyset // nil if it may be anywhere
	members []member
	senders []*node
	later   bool // see View.Later
	paused  bool
	moves   bool // it has a running or planned step, for which any other one waits
}

type member struct {
	*node
	learner, lost bool
}

// move is a Step in the model. A node is nil where the step has none.
type move struct {
	shard    *shard
	from, to *node
	reason   Reason
	repair   bool // the shard has too few healthy voters
}

func newPlanner(v View) *planner {
	p := &planner{View: v, byID: make(map[shardmap.NodeID]*node, len(v.Nodes))}
	zones := make(map[string]int)
	for _, n := range v.Nodes {
		if _, known := zones[n.Zone]; !known {
			zones[n.Zone] = len(zones)
		}
		p.byID[n.ID] = &node{Node: n, zone: zones[n.Zone]}
		p.nodes = append(p.nodes, p.byID[n.ID])
	}
	slices.SortFunc(p.nodes, func(a, b *node) int { return cmp.Compare(a.ID, b.ID) })
	for _, rec := range v.Records {
		p.shards = append(p.shards, p.newShard(rec))
	}
	p.loadCopysets()
	return p
}

func (p *planner) newShard(rec shardmap.Record) *shard {
	s := &shard{id: rec.Shard, weight: p.Weight[rec.Shard], bytes: p.Bytes[rec.Shard], later: p.Later[rec.Shard], paused: p.Paused[rec.Shard]}
	for _, r := range rec.Replicas {
		m := member{node: p.node(r.Node), learner: r.Role == shardmap.Learner, lost: p.Lost[r.ID]}
		s.add(m)
		if p.Senders == nil && m.healthy() {
			s.senders = append(s.senders, m.node)
		}
	}
	for _, id := range p.Senders[rec.Shard] {
		s.senders = append(s.senders, p.node(id))
	}
	return s
}

// node returns a node, or nil for the empty id. A node that is not a member counts as dead.
func (p *planner) node(id shardmap.NodeID) *node {
	if id != "" && p.byID[id] == nil {
		p.byID[id] = &node{Node: Node{ID: id, Condition: Leaving, Away: true}}
	}
	return p.byID[id]
}

func (n *node) id() shardmap.NodeID {
	if n == nil {
		return ""
	}
	return n.ID
}

func (n *node) count() int { return len(n.shards) }

// canTake reports whether a node lacks a shard and has the disk space for it. A copy that does not fit
// would make the node reject puts until it is given up.
func (n *node) canTake(s *shard) bool { return s.bytes <= n.Room && !s.holds(n) }

func (m member) healthy() bool { return !m.learner && !m.lost && !m.Away }

// leaves reports whether a replica has to go from where it is.
func (m member) leaves() bool { return m.lost || m.Condition == Leaving }

// broken reports whether a replica is not expected to run again.
func (m member) broken() bool { return m.lost || m.Condition == Leaving && m.Away }

func (s *shard) on(n *node) (member, bool) {
	for _, m := range s.members {
		if m.node == n {
			return m, true
		}
	}
	return member{}, false
}

func (s *shard) holds(n *node) bool {
	_, found := s.on(n)
	return found
}

// inZone counts the replicas that stay in a zone, except the one on a node.
func (s *shard) inZone(zone int, except *node) (n int) {
	for _, m := range s.members {
		if m.zone == zone && m.node != except && !m.leaves() {
			n++
		}
	}
	return n
}

func (s *shard) add(m member) {
	s.members, m.shards = append(s.members, m), append(m.shards, s)
	m.weight += s.weight
}

func (s *shard) remove(n *node) {
	if at := slices.Index(n.shards, s); at >= 0 {
		n.shards = slices.Delete(n.shards, at, at+1)
		n.weight -= s.weight
		s.members = slices.DeleteFunc(s.members, func(m member) bool { return m.node == n })
	}
}

// apply changes the model as a move will. The move may be partly or wholly done already.
func (m move) apply() {
	s := m.shard
	s.moves = true
	if target, _ := s.on(m.to); m.to != nil && (target.node == nil || target.learner) {
		m.to.Room -= min(m.to.Room, s.bytes)
	}
	if m.from != nil {
		s.remove(m.from)
	}
	if at := slices.IndexFunc(s.members, func(r member) bool { return r.node == m.to }); at >= 0 {
		s.members[at].learner = false
	} else if m.to != nil {
		s.add(member{node: m.to})
	}
}

func (m move) step(sender *node) Step {
	return Step{Shard: m.shard.id, From: m.from.id(), To: m.to.id(), Reason: m.reason, Sender: sender.id()}
}

// limited reports whether a move counts against the limits. The system shard is too small for that,
// and its repair too important. Nothing is sent for a shard that has no leader.
func (m move) limited() bool {
	return m.to != nil && m.shard.id != shardmap.SystemShard && len(m.shard.senders) > 0
}

func (m move) limit() int {
	if m.repair {
		return repairsPerNode
	}
	return transfersPerNode
}

// sender returns the least busy of a shard's senders, or nil.
func (s *shard) sender() (best *node) {
	for _, n := range s.senders {
		if best == nil || n.sends < best.sends {
			best = n
		}
	}
	return best
}

// senderOf returns the node that sends the data of a move that has begun, or nil.
func (s *shard) senderOf(begun Step) *node {
	if at := slices.IndexFunc(s.senders, func(n *node) bool { return n.ID == begun.Sender }); at >= 0 {
		return s.senders[at]
	}
	if len(s.senders) > 0 {
		return s.senders[0]
	}
	return nil
}

// fits reports whether a new move can start beside those that run or have been chosen.
func (m move) fits() bool {
	if m.shard.later || m.shard.moves || m.to != nil && m.to.Condition != Open {
		return false
	}
	return !m.limited() || m.to.receives < m.limit() && m.shard.sender().sends < m.limit()
}

// assume counts a move as running.
func (m move) assume(sender *node) {
	if m.limited() {
		sender.sends++
		m.to.receives++
	}
	m.apply()
}

// start adds a step that can start now.
func (p *planner) start(m move, sender *node) {
	if m.to == nil {
		sender = nil
	}
	p.Steps, p.Start = append(p.Steps, m.step(sender)), append(p.Start, m.step(sender))
	m.assume(sender)
}

// plan adds a step, which starts now or waits.
func (p *planner) plan(m move, now bool) {
	if now {
		p.start(m, m.shard.sender())
		return
	}
	p.Steps = append(p.Steps, m.step(nil))
	if m.from != nil {
		m.from.owes = true
	}
	if m.to != nil {
		m.to.expects = true
	}
	m.apply()
}
