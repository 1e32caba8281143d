package topology

import (
	"cmp"
	"maps"
	"slices"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/shardmap"
)

// Primary is a node that serves Redis Cluster clients.
type Primary struct {
	ID      shardmap.NodeID
	Address string
	Slots   []shardmap.Arc // in order, and merged where they adjoin
}

// Topology assigns every slot to one primary. It is immutable.
type Topology struct {
	Epoch     uint64    // of the shard map
	Primaries []Primary // by id
	// Reports are from the nodes that have answered, including this one.
	Reports map[shardmap.NodeID]*peerv1.LeadershipsResponse
	// Leaderless counts the slots of shards that no node has claimed to lead.
	Leaderless int
	leaders    map[shardmap.ShardID]shardmap.LeaderHint
}

// Primary returns a node, or nil if it is unreachable or has no port for cluster clients.
func (t *Topology) Primary(id shardmap.NodeID) *Primary {
	i, found := slices.BinarySearchFunc(t.Primaries, id, func(p Primary, id shardmap.NodeID) int { return cmp.Compare(p.ID, id) })
	if !found {
		return nil
	}
	return &t.Primaries[i]
}

// HasOneOwner reports whether one node owns all slots.
func (t *Topology) HasOneOwner() bool {
	return slices.ContainsFunc(t.Primaries, func(p Primary) bool { return len(p.Slots) > 0 && p.Slots[0].Len() == shardmap.Slots })
}

// Confirmed returns the node that a hint names if that node says itself that it leads the shard.
func (t *Topology) Confirmed(hint shardmap.LeaderHint) *Primary {
	if t.leaders[hint.Shard].Node != hint.Node {
		return nil
	}
	return t.Primary(hint.Node)
}

// build combines a map with the reports of the nodes. A claim to lead a shard counts only from a node
// that the map still gives a replica of it, or that has made the claim since the map changed.
func build(m *shardmap.Map, reports map[shardmap.NodeID]report) *Topology {
	t := &Topology{Epoch: m.Epoch(), leaders: make(map[shardmap.ShardID]shardmap.LeaderHint)}
	t.Reports = make(map[shardmap.NodeID]*peerv1.LeadershipsResponse)
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		r := reports[node]
		if address := r.GetRedisClusterAddress(); address != "" {
			t.Primaries = append(t.Primaries, Primary{ID: node, Address: address})
		}
		if r.LeadershipsResponse != nil {
			t.Reports[node] = r.LeadershipsResponse
		}
		for _, hint := range r.hints(node) {
			record, _ := m.Shard(hint.Shard)
			if _, member := record.On(node); (member || r.epoch == m.Epoch()) && hint.Term > t.leaders[hint.Shard].Term {
				t.leaders[hint.Shard] = hint
			}
		}
	}
	for slot := shardmap.Slot(0); slot < shardmap.Slots; {
		record, known := m.Lookup(slot)
		arc := shardmap.Arc{From: slot, To: record.Arc.To}
		if !known {
			arc.To = slot + 1
		}
		if p := t.owner(record); p != nil {
			p.add(arc)
		}
		if t.leaders[record.Shard].Node == "" {
			t.Leaderless += arc.Len()
		}
		slot = arc.To
	}
	return t
}

// owner is the leader of a shard. While there is none that clients can reach, another node stands in and
// forwards, so clients never see a slot without an owner.
func (t *Topology) owner(record shardmap.Record) *Primary {
	if p := t.Primary(t.leaders[record.Shard].Node); p != nil {
		return p
	}
	for _, r := range record.Replicas {
		if p := t.Primary(r.Node); p != nil {
			return p
		}
	}
	if len(t.Primaries) > 0 {
		return &t.Primaries[0] // every node chooses the same one
	}
	return nil
}

func (p *Primary) add(arc shardmap.Arc) {
	if last := len(p.Slots) - 1; last >= 0 && p.Slots[last].To == arc.From {
		p.Slots[last].To = arc.To
		return
	}
	p.Slots = append(p.Slots, arc)
}
