package node

import (
	"context"
	"errors"
	"fmt"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/membership/generation"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// This file keeps a node from running on a copied or rolled-back data directory (rule L8).

// ErrDuplicate is wrapped by the error of Run if another process runs with the same node id.
var ErrDuplicate = errors.New("another process is running with this node id")

// staleGuard connects package generation to the node. It implements generation.Peers.
type staleGuard struct{ n *Node }

// open checks the data directory and starts a new run. The node must not listen yet.
func (s staleGuard) open(ctx context.Context) (*generation.Tracker, error) {
	n := s.n
	if err := s.refuseDuplicate(ctx); err != nil {
		return nil, err
	}
	stored, err := n.dir.LoadGenerations()
	if err != nil && !n.cfg.AllowStaleData {
		return nil, fmt.Errorf("%w: start with an empty data directory and --join, or see --allow-stale-data", err)
	}
	if n.cfg.AllowStaleData {
		n.log.Warn("--allow-stale-data disables rollback detection, so acknowledged writes may be lost; remove it after this start")
	}
	tracker, err := generation.New(generation.Options{
		Stored: stored, Save: n.dir.SaveGenerations, Now: n.now(), AllowStale: n.cfg.AllowStaleData, OnStale: n.fail,
	})
	if err != nil {
		return nil, err
	}
	if err := tracker.Save(); err != nil { // a node must be able to start on a full disk
		n.log.Warn("the generation of the data directory was not saved; retrying in the background", "error", err)
	}
	return tracker, nil
}

// refuseDuplicate fails if this node's id answers at the address that it had last. Generations
// cannot decide this case: a fresh copy of a running node is not stale yet.
func (s staleGuard) refuseDuplicate(ctx context.Context) error {
	id := s.n.dir.Identity().Node
	stored, _ := s.n.dir.LoadMap() // identify reports a damaged map
	self := slices.IndexFunc(stored.GetNodes(), func(info *kvv1.NodeInfo) bool { return info.GetId() == string(id) })
	if self < 0 {
		return nil
	}
	address := stored.GetNodes()[self].GetAddress()
	pool := peers.NewPool(peers.Options{Addresses: s.n.addresses, Dial: s.n.security.Dialer(s.n.deps.Dial)})
	defer pool.Close()
	admin := adminv1.NewAdminClient(pool.ToAddress(address, statusTimeout, wire.Unsent))
	other, err := admin.NodeStatus(ctx, &adminv1.NodeStatusRequest{})
	if err != nil || other.GetNode().GetId() != string(id) {
		return nil // normally nobody answers
	}
	return fmt.Errorf("%w: %s at %s also has id %s, so %s is a copy of its data directory. To add a node, start with an empty data directory and --join",
		ErrDuplicate, other.GetNode().GetName(), address, id.Short(), s.n.cfg.DataDir)
}

func (s staleGuard) run(ctx context.Context) { s.n.generations.Run(ctx, s, s.n.log) }

// Others implements generation.Peers.
func (s staleGuard) Others() (others []shardmap.NodeID) {
	for _, node := range s.n.maps.Map().Nodes() {
		if node.ID != s.n.self.ID {
			others = append(others, node.ID)
		}
	}
	return others
}

// Exchange implements generation.Peers.
func (s staleGuard) Exchange(ctx context.Context, peer shardmap.NodeID, g *peerv1.Generations) (*peerv1.Generations, error) {
	req := &peerv1.ExchangeGenerationsRequest{FromNode: string(s.n.self.ID), ToNode: string(peer), Generations: g}
	resp, err := s.n.pool.Peer(peer, statusTimeout, wire.Unsent).ExchangeGenerations(ctx, req)
	return resp.GetGenerations(), err
}

// ExchangeGenerations implements peerv1.PeerServer.
func (s peerService) ExchangeGenerations(_ context.Context, req *peerv1.ExchangeGenerationsRequest) (*peerv1.ExchangeGenerationsResponse, error) {
	if req.GetToNode() != string(s.n.self.ID) { // the generation is that of a node that had this address before
		return nil, kverr.New(kverr.Unavailable, "the request is for node %q, but this is node %q", req.GetToNode(), s.n.self.ID)
	}
	peer := shardmap.NodeID(req.GetFromNode())
	if err := s.n.generations.CheckRequest(peer, req.GetGenerations()); err != nil {
		return nil, err
	}
	return &peerv1.ExchangeGenerationsResponse{Generations: s.n.generations.For(peer)}, nil
}
