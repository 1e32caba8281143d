package slownode

import (
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// slowNetworks returns the nodes whose links to most other voters of their shards are slow, although
// that is true of none of those voters. A single slow link does not tell which end is at fault.
func slowNetworks(reports map[shardmap.NodeID]Report, shards []shardmap.Record) map[shardmap.NodeID]bool {
	peers := fellowVoters(reports, shards)
	mostlySlow := func(id shardmap.NodeID) bool {
		slow := 0
		for _, peer := range peers[id] {
			if slowBetween(reports, id, peer) {
				slow++
			}
		}
		return slow > 1 && 2*slow > len(peers[id])
	}
	found := make(map[shardmap.NodeID]bool)
	for id := range peers {
		if mostlySlow(id) && !slices.ContainsFunc(peers[id], mostlySlow) {
			found[id] = true
		}
	}
	return found
}

func slowBetween(reports map[shardmap.NodeID]Report, a, b shardmap.NodeID) bool {
	return slices.Contains(reports[a].SlowLinks, b) || slices.Contains(reports[b].SlowLinks, a)
}

// fellowVoters returns for each working node the other working voters of its shards.
func fellowVoters(reports map[shardmap.NodeID]Report, shards []shardmap.Record) map[shardmap.NodeID][]shardmap.NodeID {
	votes := func(r shardmap.Replica) bool {
		_, works := reports[r.Node]
		return works && r.Role == shardmap.Voter
	}
	peers := make(map[shardmap.NodeID][]shardmap.NodeID)
	for _, shard := range shards {
		for _, own := range shard.Replicas {
			for _, peer := range shard.Replicas {
				if own.Node != peer.Node && votes(own) && votes(peer) && !slices.Contains(peers[own.Node], peer.Node) {
					peers[own.Node] = append(peers[own.Node], peer.Node)
				}
			}
		}
	}
	return peers
}
