package node

import (
	"slices"
	"time"

	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/node/control/slownode"
	"github.com/ringfort/ringfort/node/status/serving"
	"github.com/ringfort/ringfort/shardmap"
)

// This file connects the health of the links to the components that read it.

func (n *Node) newServingView() *serving.View {
	return &serving.View{
		Self:        n.self.ID,
		Map:         n.maps.Map,
		Link:        n.network.Health,
		Leaderships: n.kv.Leaders().Leaderships,
		Follows: func(shard shardmap.ShardID) (shardmap.NodeID, bool) {
			g, here := n.local.Group(shard)
			if !here {
				return "", false
			}
			leader, _ := g.Leader()
			return leader.Node, true
		},
		Alive:           n.alive,
		Blamed:          func() bool { return len(n.network.BlamedBy()) > 0 },
		SlowNetwork:     func() bool { return n.slowNodes.Cause(n.self.ID) == slownode.Network },
		ElectionTimeout: func() time.Duration { return n.settings.Current().ElectionTimeout },
	}
}

// alive reports whether gossip sees a node. The store may ask before gossip has started.
func (n *Node) alive(id shardmap.NodeID) bool {
	select {
	case <-n.started:
		return slices.ContainsFunc(n.gossip.Members(), func(m gossip.Member) bool { return m.ID == id })
	default:
		return false
	}
}

// avoids reports whether work that any node can do should not be given to this one.
func (n *Node) avoids(id shardmap.NodeID) bool { return n.IsSlow(id) || n.network.Impaired(id) }

// repelsClients reports whether clients that can choose their node should leave this one.
func (n *Node) repelsClients(id shardmap.NodeID) bool {
	return n.IsSlow(id) || id == n.self.ID && n.serving.AtFault()
}
