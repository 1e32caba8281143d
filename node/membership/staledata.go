package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/membership/generation"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// ErrDuplicate is wrapped by the error of CheckData if another process runs with the same node id.
var ErrDuplicate = errors.New("another process is running with this node id")

// DataOptions are the arguments of CheckData.
type DataOptions struct {
	Config  *config.Config
	Dir     *identity.Dir
	Dial    peers.Dialer
	Now     func() time.Time
	OnStale func(error) // called if the data turns out to be stale later
	Logger  *slog.Logger
}

// CheckData checks the data directory and starts a new run. The node must not listen yet.
func CheckData(ctx context.Context, o DataOptions) (*generation.Tracker, error) {
	if err := refuseDuplicate(ctx, o); err != nil {
		return nil, err
	}
	stored, err := o.Dir.LoadGenerations()
	if err != nil && !o.Config.AllowStaleData {
		return nil, fmt.Errorf("%w: start with an empty data directory and --join, or see --allow-stale-data", err)
	}
	if o.Config.AllowStaleData {
		o.Logger.Warn("--allow-stale-data disables rollback detection, so acknowledged writes may be lost; remove it after this start")
	}
	tracker, err := generation.New(generation.Options{
		Stored: stored, Save: o.Dir.SaveGenerations, Now: o.Now(), AllowStale: o.Config.AllowStaleData, OnStale: o.OnStale,
	})
	if err != nil {
		return nil, err
	}
	if err := tracker.Save(); err != nil { // a node must be able to start on a full disk
		o.Logger.Warn("the generation of the data directory was not saved; retrying in the background", "error", err)
	}
	return tracker, nil
}

// refuseDuplicate fails if this node's id answers at the address that it had last. Generations
// cannot decide this case: a fresh copy of a running node is not stale yet.
func refuseDuplicate(ctx context.Context, o DataOptions) error {
	id := o.Dir.Identity().Node
	stored, _ := o.Dir.LoadMap() // maps.Holder.Load reports a damaged map
	self := slices.IndexFunc(stored.GetNodes(), func(info *kvv1.NodeInfo) bool { return info.GetId() == string(id) })
	if self < 0 {
		return nil
	}
	address := stored.GetNodes()[self].GetAddress()
	pool := peers.NewPool(peers.Options{Addresses: new(peers.AddressTable), Dial: o.Dial})
	defer pool.Close()
	admin := adminv1.NewAdminClient(pool.ToAddress(address, peers.StatusTimeout, wire.Unsent))
	other, err := admin.NodeStatus(ctx, &adminv1.NodeStatusRequest{})
	if err != nil || other.GetNode().GetId() != string(id) {
		return nil // normally nobody answers
	}
	return fmt.Errorf("%w: %s at %s also has id %s, so %s is a copy of its data directory. To add a node, start with an empty data directory and --join",
		ErrDuplicate, other.GetNode().GetName(), address, id.Short(), o.Config.DataDir)
}

// StaleGuard compares the generation of the data directory with what the other nodes have seen.
type StaleGuard struct {
	Self    shardmap.Node
	Maps    *maps.Holder
	Pool    *peers.Pool
	Tracker *generation.Tracker
	Logger  *slog.Logger
}

// Run exchanges generations until ctx ends.
func (s *StaleGuard) Run(ctx context.Context) { s.Tracker.Run(ctx, s, s.Logger) }

// Others implements generation.Peers.
func (s *StaleGuard) Others() []shardmap.NodeID { return peers.IDs(s.Maps.Others(s.Self.ID)) }

// Exchange implements generation.Peers.
func (s *StaleGuard) Exchange(ctx context.Context, peer shardmap.NodeID, g *peerv1.Generations) (*peerv1.Generations, error) {
	req := &peerv1.ExchangeGenerationsRequest{FromNode: string(s.Self.ID), ToNode: string(peer), Generations: g}
	resp, err := s.Pool.Peer(peer, peers.StatusTimeout, wire.Unsent).ExchangeGenerations(ctx, req)
	return resp.GetGenerations(), err
}

// ExchangeGenerations implements peerv1.PeerServer.
func (s *StaleGuard) ExchangeGenerations(_ context.Context, req *peerv1.ExchangeGenerationsRequest) (*peerv1.ExchangeGenerationsResponse, error) {
	if req.GetToNode() != string(s.Self.ID) { // the generation is that of a node that had this address before
		return nil, kverr.New(kverr.Unavailable, "the request is for node %q, but this is node %q", req.GetToNode(), s.Self.ID)
	}
	peer := shardmap.NodeID(req.GetFromNode())
	if err := s.Tracker.CheckRequest(peer, req.GetGenerations()); err != nil {
		return nil, err
	}
	return &peerv1.ExchangeGenerationsResponse{Generations: s.Tracker.For(peer)}, nil
}
