package placement

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// This file divides the nodes into copysets (docs/design/control-plane.md). homes.go divides the shards among those.

// Copysets keeps each data shard on one of a few disjoint sets of nodes. Nodes that are in no set may
// hold a replica of any shard. The zero value restricts nothing.
type Copysets struct {
	// Sets have as many nodes each as a shard has replicas.
	Sets [][]shardmap.NodeID
	// Homes has the index of each data shard's set.
	Homes map[shardmap.ShardID]int
}

// Equal reports whether two values have the same sets and homes.
func (c Copysets) Equal(other Copysets) bool {
	return slices.EqualFunc(c.Sets, other.Sets, slices.Equal) && maps.Equal(c.Homes, other.Homes)
}

// CopysetMode is the value of the setting copysets.
type CopysetMode uint8

// The modes.
const (
	AsFormed CopysetMode = iota // on, unless the cluster was formed without copysets
	UseCopysets
	NoCopysets
)

var copysetModes = []string{"auto", "on", "off"}

func (m CopysetMode) String() string { return copysetModes[m] }

// ParseCopysetMode is the reverse of String.
func ParseCopysetMode(text string) (CopysetMode, error) {
	i := slices.Index(copysetModes, text)
	if i < 0 {
		return 0, fmt.Errorf("unknown mode %q", text)
	}
	return CopysetMode(i), nil
}

// copyset is one set in the planner's model.
type copyset struct {
	nodes  []*node
	shards []*shard // those whose home it is
	weight float64
}

// Regroup returns the copysets that follow from those of a view. It keeps the sets that are still
// intact, forms new ones from the other nodes, and balances the shards among them. A cluster that is
// too small for two sets has none.
func Regroup(v View) Copysets {
	p := newPlanner(v)
	p.sets = slices.DeleteFunc(p.sets, func(set *copyset) bool {
		broken := !p.intact(set.nodes)
		if broken {
			set.dissolve()
		}
		return broken
	})
	for nodes := p.nextSet(); p.intact(nodes); nodes = p.nextSet() {
		p.addSet(nodes)
	}
	if len(p.sets) < 2 {
		return Copysets{}
	}
	p.assignHomes()
	c := Copysets{Sets: make([][]shardmap.NodeID, len(p.sets)), Homes: make(map[shardmap.ShardID]int)}
	for i, set := range p.sets {
		for _, n := range set.nodes {
			c.Sets[i] = append(c.Sets[i], n.ID)
		}
		for _, s := range set.shards {
			c.Homes[s.id] = i
		}
	}
	return c
}

// loadCopysets adds the view's copysets to the model.
func (p *planner) loadCopysets() {
	for _, ids := range p.Copysets.Sets {
		var nodes []*node
		for _, id := range ids {
			nodes = append(nodes, p.node(id))
		}
		p.addSet(nodes)
	}
	for _, s := range p.shards {
		if i, has := p.Copysets.Homes[s.id]; has {
			s.moveHome(p.sets[i])
		}
	}
}

func (p *planner) addSet(nodes []*node) {
	set := &copyset{nodes: nodes}
	for _, n := range nodes {
		n.set = set
	}
	p.sets = append(p.sets, set)
}

func (set *copyset) dissolve() {
	for _, n := range set.nodes {
		n.set = nil
	}
	for _, s := range set.shards {
		s.home = nil
	}
}

// intact reports whether some nodes can hold all replicas of a shard, in as many zones as any could.
func (p *planner) intact(nodes []*node) bool {
	if p.Factor < 2 || len(nodes) != p.Factor {
		return false
	}
	most := 0
	for _, n := range nodes {
		if n.Condition == Leaving {
			return false
		}
		most = max(most, countInZone(nodes, n.zone))
	}
	return !slices.ContainsFunc(p.nodes, func(n *node) bool {
		return n.Condition != Leaving && countInZone(nodes, n.zone)+2 <= most && !slices.Contains(nodes, n)
	})
}

// nextSet chooses among the nodes without a set. Zones come first, so that as many sets as possible can
// follow. Nodes that already share shards come next, so that little data has to move.
func (p *planner) nextSet() (nodes []*node) {
	free := slices.DeleteFunc(slices.Clone(p.nodes), func(n *node) bool { return n.set != nil || n.Condition == Leaving })
	freeInZone := make(map[int]int)
	for _, n := range free {
		freeInZone[n.zone]++
	}
	rank := func(n *node) []int {
		return []int{-countInZone(nodes, n.zone), freeInZone[n.zone], n.sharedWith(nodes), n.count()}
	}
	for len(nodes) < p.Factor && len(free) > 0 {
		best := slices.MaxFunc(free, func(a, b *node) int { return slices.Compare(rank(a), rank(b)) })
		nodes, free = append(nodes, best), slices.DeleteFunc(free, func(n *node) bool { return n == best })
		freeInZone[best.zone]--
	}
	return nodes
}

func countInZone(nodes []*node, zone int) (count int) {
	for _, n := range nodes {
		count += bit(n.zone == zone)
	}
	return count
}

// sharedWith counts the replicas that some other nodes have of a node's shards.
func (n *node) sharedWith(others []*node) (replicas int) {
	for _, s := range n.shards {
		for _, other := range others {
			replicas += bit(s.holds(other))
		}
	}
	return replicas
}
