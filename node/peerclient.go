package node

import (
	"context"
	"slices"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/formation"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the calls that this node makes to others.

const (
	// statusTimeout bounds a question that a healthy node answers from memory.
	statusTimeout = time.Second
	// changeTimeout bounds a call that waits for disks or for a quorum.
	changeTimeout = 10 * time.Second
)

// otherNodes returns the members of the cluster except this node.
func (n *Node) otherNodes() []shardmap.Node {
	return slices.DeleteFunc(slices.Clone(n.maps.Map().Nodes()), func(node shardmap.Node) bool { return node.ID == n.self.ID })
}

// mapOf asks a node for a newer map, and for newer rights of users. Either may be nil.
func (n *Node) mapOf(ctx context.Context, id shardmap.NodeID, req *peerv1.FetchMapRequest,
) (m *shardmap.Map, rights *peerv1.VersionedAccess, err error) {
	resp, err := n.pool.Peer(id, statusTimeout, wire.Unsent).FetchMap(ctx, req)
	if err == nil && resp.GetMap() != nil {
		m, err = wire.MapFromProto(resp.GetMap())
	}
	return m, resp.GetAccess(), err
}

func (n *Node) planOf(ctx context.Context, id shardmap.NodeID) (held formation.Held, err error) {
	resp, err := n.pool.Peer(id, changeTimeout, wire.Unsent).StoredPlan(ctx, &peerv1.StoredPlanRequest{})
	if err == nil && resp.GetNodeId() != string(id) {
		err = kverr.New(kverr.Unavailable, "a different node (%s) responds at its address", shardmap.NodeID(resp.GetNodeId()).Short())
	}
	if err != nil {
		return held, err
	}
	return formation.Held{Plan: resp.GetPlan(), Cluster: resp.GetClusterId(), NewestLevel: int(resp.GetNewestLevel())}, nil
}

// hopsKey is the metadata that counts how often a Join was passed on.
const hopsKey = "ringfort-hops"

// formationPeers reaches the nodes that may form a cluster, this one among them.
type formationPeers struct {
	n       *Node
	foreign map[string]bool // clusters whose nodes do not count
}

var _ formation.Peers = formationPeers{}

// Live implements formation.Peers. The nodes that it returns are called next, so it
// updates the address table itself and does not wait for followGossip.
func (p formationPeers) Live() []shardmap.Node {
	live := []shardmap.Node{p.n.self}
	for _, m := range p.n.gossip.Members() {
		if m.ID != p.n.self.ID && !p.foreign[m.Cluster] {
			live = append(live, m.Node)
		}
	}
	p.n.addresses.Set(peers.Gossip, live)
	return live
}

// foreignClusters are the clusters that gossip with this node only because it has the
// address that one of their nodes had: nobody told it to join them.
func (n *Node) foreignClusters(ctx context.Context) map[string]bool {
	found := make(map[string]bool)
	if n.clusterID() != "" || n.dir.Plan() != nil || !n.seeds.empty() {
		return found
	}
	formationPeers{n: n}.Live() // notes where they are
	for _, m := range n.gossip.Members() {
		if m.Cluster == "" || found[m.Cluster] {
			continue
		}
		theirs, _, err := n.mapOf(ctx, m.ID, &peerv1.FetchMapRequest{ClusterId: m.Cluster})
		if err != nil {
			n.log.Debug("could not fetch the shard map from a node of another cluster", "node", m.ID, "error", err)
			continue
		}
		found[m.Cluster] = slices.ContainsFunc(theirs.Nodes(), func(o shardmap.Node) bool {
			return o.Address == n.self.Address && o.ID != n.self.ID
		})
	}
	return found
}

// Held implements formation.Peers.
func (p formationPeers) Held(ctx context.Context, node shardmap.Node) (formation.Held, error) {
	if node.ID == p.n.self.ID {
		return p.n.member.Held(), nil
	}
	return p.n.planOf(ctx, node.ID)
}

// Accept implements formation.Peers.
func (p formationPeers) Accept(ctx context.Context, node shardmap.Node, plan *peerv1.Plan) (*peerv1.Plan, error) {
	if node.ID == p.n.self.ID {
		return p.n.member.Accept(ctx, plan)
	}
	resp, err := p.n.pool.Peer(node.ID, changeTimeout, wire.MaybeSent).AcceptPlan(ctx, &peerv1.AcceptPlanRequest{Plan: plan})
	return resp.GetHeld(), err
}

// Start implements formation.Peers.
func (p formationPeers) Start(ctx context.Context, node shardmap.Node, cluster string) error {
	if node.ID == p.n.self.ID {
		return p.n.member.Start(ctx, cluster)
	}
	_, err := p.n.pool.Peer(node.ID, changeTimeout, wire.MaybeSent).StartPlan(ctx, &peerv1.StartPlanRequest{ClusterId: cluster})
	return err
}
