package node

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"

	"google.golang.org/grpc/metadata"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/forward/stepstream"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/raftstore/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has what the node answers to other nodes.

// peerFormat numbers what nodes say to each other outside of streams. It goes up with
// transport.Format too: a node that joined a cluster whose streams refuse it stays in
// the registry for good. Format 2: streams of format 2.
const peerFormat = 2

// maxHops bounds how often a Join is passed on: from a node without a replica of
// the system shard to one with, and from there to the leader, twice over.
const maxHops = 4

// peerService answers other nodes.
type peerService struct {
	peerv1.UnimplementedPeerServer
	n *Node
}

// Exchange implements peerv1.PeerServer.
func (s peerService) Exchange(stream peerv1.Peer_ExchangeServer) error {
	return s.n.network.Serve(stream)
}

// SendSnapshot implements peerv1.PeerServer.
func (s peerService) SendSnapshot(stream peerv1.Peer_SendSnapshotServer) error {
	return s.n.network.ServeSnapshot(stream)
}

// Forward implements peerv1.PeerServer.
func (s peerService) Forward(ctx context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
	if err := s.n.sameCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	if req.GetOperation() == nil {
		return nil, kverr.New(kverr.Invalid, "no operation to forward")
	}
	return &peerv1.ForwardResponse{Answer: s.n.kv.ServeOperation(access.With(ctx, access.Forwarded(req.GetCaller())), req.GetOperation())}, nil
}

// ApplySteps implements peerv1.PeerServer.
func (s peerService) ApplySteps(stream peerv1.Peer_ApplyStepsServer) error {
	return stepstream.Serve(stream, s.n.sameCluster, stepstream.WithBatches(s.n.kv.ServeStep, s.serveBatch))
}

// AcceptPlan implements peerv1.PeerServer.
func (s peerService) AcceptPlan(ctx context.Context, req *peerv1.AcceptPlanRequest) (*peerv1.AcceptPlanResponse, error) {
	held, err := s.n.member.Accept(ctx, req.GetPlan())
	if err != nil {
		return nil, err
	}
	return &peerv1.AcceptPlanResponse{Held: held}, nil
}

// StoredPlan implements peerv1.PeerServer.
func (s peerService) StoredPlan(context.Context, *peerv1.StoredPlanRequest) (*peerv1.StoredPlanResponse, error) {
	held := s.n.member.Held()
	return &peerv1.StoredPlanResponse{
		Plan: held.Plan, Started: held.Cluster != "", NodeId: string(s.n.self.ID), ClusterId: held.Cluster,
		NewestLevel: uint32(held.NewestLevel),
	}, nil
}

// StartPlan implements peerv1.PeerServer.
func (s peerService) StartPlan(ctx context.Context, req *peerv1.StartPlanRequest) (*peerv1.StartPlanResponse, error) {
	return &peerv1.StartPlanResponse{}, s.n.member.Start(ctx, req.GetClusterId())
}

// FetchMap implements peerv1.PeerServer.
func (s peerService) FetchMap(_ context.Context, req *peerv1.FetchMapRequest) (*peerv1.FetchMapResponse, error) {
	if err := s.n.sameCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	resp := new(peerv1.FetchMapResponse)
	if m := s.n.maps.Map(); m.Epoch() > req.GetHaveEpoch() {
		resp.Map = wire.MapToProto(m)
	}
	// Whoever has version 0 may not know yet that there is none.
	if held := s.n.access.Held(); held.GetVersion() > req.GetHaveAccess() || req.GetHaveAccess() == 0 {
		resp.Access = held
	}
	return resp, nil
}

// Join implements peerv1.PeerServer.
func (s peerService) Join(ctx context.Context, req *peerv1.JoinRequest) (*peerv1.JoinResponse, error) {
	return s.n.registerNode(ctx, req, hopsOf(ctx))
}

func hopsOf(ctx context.Context) int {
	md, _ := metadata.FromIncomingContext(ctx)
	values := md.Get(hopsKey)
	if len(values) == 0 {
		return 0
	}
	if hops, err := strconv.Atoi(values[0]); err == nil && hops >= 0 {
		return hops
	}
	return maxHops // garbled: do not pass it on
}

// sameCluster refuses what is meant for another cluster.
func (n *Node) sameCluster(id string) error {
	switch own := n.clusterID(); {
	case own == "":
		return kverr.New(kverr.NotInitialized, "node %s has not joined a cluster yet", n.self.ID.Short())
	case id != own:
		return kverr.New(kverr.WrongCluster, "node %s belongs to cluster %s, not to %q", n.self.ID.Short(), own, id)
	}
	return nil
}

// registerNode puts a node's entry into the registry: here if this node leads the system
// shard, otherwise through its leader.
func (n *Node) registerNode(ctx context.Context, req *peerv1.JoinRequest, hops int) (*peerv1.JoinResponse, error) {
	if req.GetFormat() != peerFormat {
		return nil, kverr.New(kverr.Format, "the join request has format %d, but this version supports format %d", req.GetFormat(), peerFormat)
	}
	if id := req.GetClusterId(); id != "" || n.clusterID() == "" {
		if err := n.sameCluster(id); err != nil {
			return nil, err
		}
	}
	node, err := wire.NodeFromProto(req.GetNode())
	if err != nil {
		return nil, err
	}
	m := n.maps.Map()
	if m == nil {
		return nil, kverr.New(kverr.Unavailable, "cluster %s is still forming; try again", n.clusterID())
	}
	if entry, known := m.Node(node.ID); known && isEntryOf(entry, node) {
		return &peerv1.JoinResponse{ClusterId: n.clusterID(), Map: wire.MapToProto(m)}, nil
	}
	err = n.writeEntry(ctx, node, int(req.GetNewestLevel()))
	if errors.Is(err, kverr.NotLeader) && hops < maxHops {
		return n.forwardJoin(ctx, req, hops+1)
	}
	if err != nil {
		return nil, err
	}
	n.log.Info("registered a node", "node", node.ID.Short(), "name", node.Name, "address", node.Address)
	return &peerv1.JoinResponse{ClusterId: n.clusterID(), Map: wire.MapToProto(n.maps.Map())}, nil
}

// writeEntry registers a node that knows levels up to newest.
func (n *Node) writeEntry(ctx context.Context, node shardmap.Node, newest int) error {
	system, ok := n.systemShard()
	if !ok {
		return kverr.New(kverr.NotLeader, "this node has no replica of the system shard")
	}
	select {
	case n.registering <- struct{}{}: // the level does not rise meanwhile
		defer func() { <-n.registering }()
	case <-ctx.Done():
		return ctx.Err()
	}
	m, err := system.AppliedMap()
	if err != nil {
		return err
	}
	if m.Level() > max(newest, shardmap.FirstLevel) {
		return kverr.New(kverr.Format, "node %s runs an older release that does not support cluster version %d: upgrade it to the release that the other nodes run",
			node.Name, m.Level())
	}
	return system.Change(ctx, registry.NodeKey(node.ID), func(was replica.Value) ([]byte, error) {
		if !was.Found {
			return registry.NodeEntry(node).Value, nil
		}
		known, removed, err := registry.NodeOf(was.Data)
		if removed {
			err = kverr.New(kverr.Conflict, "node %s was removed from the cluster: add it as a new node with an empty data directory, "+
				"and keep the old one if a shard was recovered without it (docs/operate/repair.md)", node.ID.Short())
		}
		node.Draining, node.CordonedUntil = known.Draining, known.CordonedUntil
		return registry.NodeEntry(node).Value, err
	})
}

// forwardJoin sends a join to the system shard's leader, or, while that is not known
// here, to its replicas.
func (n *Node) forwardJoin(ctx context.Context, req *peerv1.JoinRequest, hops int) (*peerv1.JoinResponse, error) {
	var targets []shardmap.NodeID
	if system, ok := n.group(shardmap.SystemShard); ok {
		if leader, ok := system.Leader(); ok {
			targets = append(targets, leader.Node)
		}
	} else if rec, ok := n.maps.Map().Shard(shardmap.SystemShard); ok {
		for _, i := range rand.Perm(len(rec.Replicas)) {
			targets = append(targets, rec.Replicas[i].Node)
		}
	}
	// With the id a node that belongs to another cluster by now refuses.
	passed := &peerv1.JoinRequest{Format: req.GetFormat(), ClusterId: n.clusterID(), Node: req.GetNode(), NewestLevel: req.GetNewestLevel()}
	ctx = metadata.AppendToOutgoingContext(ctx, hopsKey, strconv.Itoa(hops))
	err := error(kverr.New(kverr.Unavailable, "the system shard has no known leader; try again"))
	for _, id := range targets {
		if id == n.self.ID {
			continue
		}
		var resp *peerv1.JoinResponse
		resp, err = n.pool.Peer(id, changeTimeout, wire.MaybeSent).Join(ctx, passed)
		if err == nil {
			return resp, nil
		}
	}
	return nil, err
}

// forwarder implements kvserver.Peers.
type forwarder struct{ n *Node }

// Forward implements kvserver.Peers. The caller's context bounds it.
func (f forwarder) Forward(ctx context.Context, id shardmap.NodeID, op *kvv1.Operation) (*kvv1.Answer, error) {
	conn, err := f.n.pool.Ready(ctx, id)
	if err != nil {
		return nil, err
	}
	req := &peerv1.ForwardRequest{Operation: op, ClusterId: f.n.clusterID(), Caller: access.From(ctx).Name()}
	resp, err := peerv1.NewPeerClient(conn).Forward(ctx, req)
	if err == nil {
		return resp.GetAnswer(), nil
	}
	err = wire.ErrorFromStatus(err, wire.MaybeSent)
	switch kverr.KindOf(err) {
	case kverr.Unavailable: // the caller would conclude that it was never sent
		err = kverr.New(kverr.OutcomeUnknown, "%w", err)
	case kverr.Unauthenticated: // this node was refused, not the user
		err = kverr.New(kverr.Unavailable, "%w", err)
	}
	return nil, err
}

// ApplyStep implements kvserver.Peers.
func (f forwarder) ApplyStep(ctx context.Context, id shardmap.NodeID, step *peerv1.StepRequest) (*peerv1.StepResponse, error) {
	return f.n.steps.Apply(ctx, id, step)
}
