package peers

import (
	"sync"

	"github.com/ringfort/ringfort/shardmap"
)

// Source is where an address comes from.
type Source int

// The sources, the most trusted first.
const (
	Gossip Source = iota
	Hello         // of a stream that the node has open to this one
	Map
	Plan
	sources
)

// AddressTable is the nodes' current addresses. Safe for concurrent use.
type AddressTable struct {
	mu       sync.Mutex
	bySource [sources]map[shardmap.NodeID]shardmap.Node
}

// Set replaces everything one source says.
func (t *AddressTable) Set(from Source, nodes []shardmap.Node) {
	entries := make(map[shardmap.NodeID]shardmap.Node, len(nodes))
	for _, n := range nodes {
		if n.Address != "" {
			entries[n.ID] = n
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.bySource[from] = entries
}

// Heard sets the address that a node has named in its hello. An empty address removes the entry.
func (t *AddressTable) Heard(id shardmap.NodeID, address string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if address == "" {
		delete(t.bySource[Hello], id)
		return
	}
	if t.bySource[Hello] == nil {
		t.bySource[Hello] = make(map[shardmap.NodeID]shardmap.Node)
	}
	t.bySource[Hello][id] = shardmap.Node{ID: id, Address: address}
}

// Find returns the most trusted entry of a node.
func (t *AddressTable) Find(id shardmap.NodeID) (shardmap.Node, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, entries := range t.bySource {
		if n, ok := entries[id]; ok {
			return n, true
		}
	}
	return shardmap.Node{}, false
}

// Departed reports whether a node is neither in the shard map, nor in gossip, nor connected to this one.
// The plan does not count, because it names the first nodes forever.
func (t *AddressTable) Departed(id shardmap.NodeID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, entries := range t.bySource[:Plan] {
		if _, known := entries[id]; known {
			return false
		}
	}
	return true
}
