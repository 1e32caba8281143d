package node

import (
	"context"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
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

// rpc calls other nodes. Errors have a kind; Unavailable means that nothing left
// this node.
type rpc struct {
	pool *peers.Pool
	self shardmap.NodeID
}

// call runs fn on a connection that is up, within timeout. A node that came back
// a moment ago is reached.
func (r rpc) call(ctx context.Context, id shardmap.NodeID, timeout time.Duration, sent wire.Sent,
	fn func(context.Context, *grpc.ClientConn) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, release, err := r.pool.Fresh(ctx, id)
	if err != nil {
		return err
	}
	defer release()
	return wire.ErrorFromStatus(fn(ctx, conn), sent)
}

// ask calls a method of a node's peer service.
func ask[Request, Response any](ctx context.Context, r rpc, id shardmap.NodeID, timeout time.Duration, sent wire.Sent,
	method func(peerv1.PeerClient, context.Context, *Request, ...grpc.CallOption) (*Response, error), req *Request,
) (resp *Response, err error) {
	err = r.call(ctx, id, timeout, sent, func(ctx context.Context, conn *grpc.ClientConn) (err error) {
		resp, err = method(peerv1.NewPeerClient(conn), ctx, req)
		return err
	})
	return resp, err
}

// Forward implements kvserver.Peers. The caller's context bounds it.
func (r rpc) forward(ctx context.Context, id shardmap.NodeID, req *peerv1.ForwardRequest) (*kvv1.Answer, error) {
	conn, err := r.pool.Ready(ctx, id)
	if err != nil {
		return nil, err
	}
	resp, err := peerv1.NewPeerClient(conn).Forward(ctx, req)
	if err != nil {
		switch err = wire.ErrorFromStatus(err, wire.MaybeSent); kverr.KindOf(err) {
		case kverr.Unavailable:
			// It was sent, which the caller may not take for "it never left".
			err = kverr.New(kverr.OutcomeUnknown, "%w", err)
		case kverr.Unauthenticated:
			err = kverr.New(kverr.Unavailable, "%w", err) // it is this node that was refused
		}
		return nil, err
	}
	return resp.GetAnswer(), nil
}

// fetchMap asks a node for a newer map, and for newer rights of users. Either may be nil.
func (r rpc) fetchMap(ctx context.Context, id shardmap.NodeID, req *peerv1.FetchMapRequest,
) (m *shardmap.Map, rights *peerv1.VersionedAccess, err error) {
	resp, err := ask(ctx, r, id, statusTimeout, wire.Unsent, peerv1.PeerClient.FetchMap, req)
	if err == nil && resp.GetMap() != nil {
		m, err = wire.MapFromProto(resp.GetMap())
	}
	return m, resp.GetAccess(), err
}

func (r rpc) held(ctx context.Context, id shardmap.NodeID) (held formation.Held, err error) {
	resp, err := ask(ctx, r, id, changeTimeout, wire.Unsent, peerv1.PeerClient.StoredPlan, &peerv1.StoredPlanRequest{})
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

func (r rpc) join(ctx context.Context, id shardmap.NodeID, req *peerv1.JoinRequest, hops int) (*peerv1.JoinResponse, error) {
	ctx = metadata.AppendToOutgoingContext(ctx, hopsKey, strconv.Itoa(hops))
	return ask(ctx, r, id, changeTimeout, wire.MaybeSent, peerv1.PeerClient.Join, req)
}

func (r rpc) nodeStatus(ctx context.Context, id shardmap.NodeID) (resp *adminv1.NodeStatusResponse, err error) {
	err = r.call(ctx, id, statusTimeout, wire.Unsent, func(ctx context.Context, conn *grpc.ClientConn) error {
		resp, err = adminv1.NewAdminClient(conn).NodeStatus(ctx, &adminv1.NodeStatusRequest{Brief: true})
		return err
	})
	return resp, err
}

func (r rpc) transferLeader(ctx context.Context, from shardmap.NodeID, shard uint64, to shardmap.NodeID) error {
	return r.call(ctx, from, changeTimeout, wire.MaybeSent, func(ctx context.Context, conn *grpc.ClientConn) error {
		_, err := adminv1.NewAdminClient(conn).TransferLeader(ctx, &adminv1.TransferLeaderRequest{Shard: shard, ToNode: string(to)})
		return err
	})
}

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
		theirs, _, err := n.rpc.fetchMap(ctx, m.ID, &peerv1.FetchMapRequest{ClusterId: m.Cluster})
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
	return p.n.rpc.held(ctx, node.ID)
}

// Accept implements formation.Peers.
func (p formationPeers) Accept(ctx context.Context, node shardmap.Node, plan *peerv1.Plan) (*peerv1.Plan, error) {
	if node.ID == p.n.self.ID {
		return p.n.member.Accept(ctx, plan)
	}
	resp, err := ask(ctx, p.n.rpc, node.ID, changeTimeout, wire.MaybeSent, peerv1.PeerClient.AcceptPlan, &peerv1.AcceptPlanRequest{Plan: plan})
	return resp.GetHeld(), err
}

// Start implements formation.Peers.
func (p formationPeers) Start(ctx context.Context, node shardmap.Node, cluster string) error {
	if node.ID == p.n.self.ID {
		return p.n.member.Start(ctx, cluster)
	}
	_, err := ask(ctx, p.n.rpc, node.ID, changeTimeout, wire.MaybeSent, peerv1.PeerClient.StartPlan, &peerv1.StartPlanRequest{ClusterId: cluster})
	return err
}
