package sentinel

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/ports/resp/topology"
	"github.com/ringfort/ringfort/shardmap"
)

// view is what one check has found. It is immutable.
type view struct {
	*topology.Topology
	shards *shardmap.Map
	self   shardmap.NodeID
	slow   func(shardmap.NodeID) bool // may be nil
}

func (v view) reachesMostNodes() bool { return len(v.Reports) > len(v.shards.Nodes())/2 }

// mayDecide keeps the smaller side of a partition from choosing masters (SE2). Counting nodes is not enough,
// because dead ones stay in the map after their replicas have been replaced.
func (v view) mayDecide() bool { return v.reachesMostNodes() || v.Leaderless < shardmap.Slots/2 }

// peers returns the other nodes that have answered, by ID.
func (v view) peers() []shardmap.NodeID {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.Reports)), func(id shardmap.NodeID) bool { return id == v.self })
}

// servingAt returns the plain port of a node that can be a master, and otherwise "".
func servingAt(report *peerv1.LeadershipsResponse) string {
	if report.GetSentinel().GetCutOff() {
		return ""
	}
	return report.GetRedisAddress()
}

func (v view) leaving(id shardmap.NodeID) bool {
	node, member := v.shards.Node(id)
	return !member || node.Draining || node.Cordoned() || v.slow != nil && v.slow(id)
}

// onLoopback reports whether only clients on a node's own machine can reach its plain port.
func (v view) onLoopback(id shardmap.NodeID) bool {
	host, _, _ := net.SplitHostPort(v.Reports[id].GetRedisAddress())
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// resigns reports whether this node should move the clients of a master that is drained, cordoned or slow. That
// is left to the master, so that a peer with an old map changes nothing.
func (v view) resigns(id shardmap.NodeID) bool {
	return id == v.self && v.leaving(id)
}

// mostMiss reports whether most of the nodes in view miss a master that this one misses.
func (v view) mostMiss(master shardmap.NodeID) bool {
	voters, votes := 1, 1
	for _, id := range v.peers() {
		if state := v.Reports[id].Sentinel; state != nil && id != master {
			voters++
			if slices.Contains(state.Missing, string(master)) {
				votes++
			}
		}
	}
	return votes > voters/2
}

// choose returns the best master for a group apart from one node, or "". It uses rendezvous hashing, so
// nodes that decide at the same time choose alike.
func (v view) choose(group int, except shardmap.NodeID) shardmap.NodeID {
	var candidates []shardmap.NodeID
	for id, report := range v.Reports {
		if id != except && servingAt(report) != "" {
			candidates = append(candidates, id)
		}
	}
	for _, avoid := range []func(shardmap.NodeID) bool{v.onLoopback, v.leaving} {
		if better := slices.DeleteFunc(slices.Clone(candidates), avoid); len(better) > 0 {
			candidates = better
		}
	}
	if len(candidates) == 0 {
		return ""
	}
	weight := func(id shardmap.NodeID) uint64 { return xxhash.Sum64String(string(id) + strconv.Itoa(group)) }
	return slices.MaxFunc(candidates, func(a, b shardmap.NodeID) int { return cmp.Compare(weight(a), weight(b)) })
}
