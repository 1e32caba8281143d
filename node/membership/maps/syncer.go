package maps

import (
	"context"
	"log/slog"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// Gossip tells which nodes are alive, and the epochs of their maps.
type Gossip interface {
	Members() []gossip.Member
	Changed() <-chan struct{}
}

// AccessTable is the node's copy of the users and roles.
type AccessTable interface {
	Held() *peerv1.VersionedAccess
	Offer(*peerv1.VersionedAccess)
}

// Options configure a Syncer.
type Options struct {
	Self      shardmap.Node
	Dir       *identity.Dir
	Maps      *Holder
	Access    AccessTable
	Gossip    Gossip
	Pool      *peers.Pool
	Addresses *peers.AddressTable
	Logger    *slog.Logger
}

// Syncer exchanges shard maps with the other nodes.
type Syncer struct {
	o           Options
	fetchWanted chan struct{} // capacity 1: a peer may have a newer map
}

// NewSyncer returns a syncer. The caller runs its loops.
func NewSyncer(o Options) *Syncer { return &Syncer{o: o, fetchWanted: make(chan struct{}, 1)} }

// Refresh makes the loops look for a newer map now, both locally and at a peer.
func (s *Syncer) Refresh() {
	s.o.Maps.SystemShardApplied()
	wake.Up(s.fetchWanted)
}

// Spread offers a map to all its nodes at once. Those that miss it fetch it later.
func (s *Syncer) Spread(ctx context.Context, m *shardmap.Map) {
	s.o.Maps.Offer(m)
	req := &peerv1.OfferMapRequest{Map: wire.MapToProto(m)}
	_, missing := peers.AskAll(ctx, s.o.Pool, m.Nodes(), peerv1.NewPeerClient, peerv1.PeerClient.OfferMap, req)
	for _, node := range missing {
		s.o.Logger.Debug("could not send the shard map", "node", node.GetName(), "error", node.GetReason())
	}
}

// OfferMap implements peerv1.PeerServer.
func (s *Syncer) OfferMap(_ context.Context, req *peerv1.OfferMapRequest) (*peerv1.OfferMapResponse, error) {
	if err := s.o.Dir.CheckCluster(req.GetMap().GetClusterId()); err != nil {
		return nil, err
	}
	m, err := wire.MapFromProto(req.GetMap())
	if err != nil {
		return nil, err
	}
	s.o.Maps.Offer(m)
	return &peerv1.OfferMapResponse{}, nil
}

// Publish passes every new map to the address table and to apply, and saves it.
// It repeats all of that while the map cannot be saved.
func (s *Syncer) Publish(ctx context.Context, apply func(*shardmap.Map)) {
	stored := s.o.Maps.loaded
	for {
		var retry <-chan time.Time
		changed := s.o.Maps.Changed()
		if m := s.o.Maps.Map(); m != nil {
			s.o.Addresses.Set(peers.Map, m.Nodes())
			apply(m)
			if m.Epoch() > stored {
				// A hint for the next start: losing it costs a moment, not data.
				if err := s.o.Dir.SaveMap(wire.MapToProto(m)); err != nil {
					s.o.Logger.Warn("could not save a local copy of the shard map", "error", err)
					retry = time.After(identity.SaveRetry)
				} else {
					stored = m.Epoch()
					s.o.Logger.Info("new shard map", "epoch", m.Epoch(), "shards", len(m.Records()), "nodes", len(m.Nodes()))
				}
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-retry:
		}
	}
}
