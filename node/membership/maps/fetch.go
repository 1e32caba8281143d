package maps

import (
	"context"
	"math/rand/v2"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/shardmap"
)

// fetchEvery is the period of anti-entropy, jittered to once or twice as much:
// how late a node learns of a new map when both its own replica of the system
// shard and gossip fail to tell.
const fetchEvery = time.Second

// FollowGossip keeps addresses up to date and asks for a map when gossip shows a newer
// one.
func (s *Syncer) FollowGossip(ctx context.Context) {
	for {
		var nodes []shardmap.Node
		for _, m := range s.o.Gossip.Members() {
			nodes = append(nodes, m.Node)
			if m.Cluster == s.o.Dir.ClusterID() && m.Epoch > s.o.Maps.Map().Epoch() {
				wake.Up(s.fetchWanted)
			}
		}
		s.o.Addresses.Set(peers.Gossip, nodes)
		select {
		case <-ctx.Done():
			return
		case <-s.o.Gossip.Changed():
		}
	}
}

// Poll asks other nodes for newer maps, one at a time: when gossip shows one, and
// every fetchEvery anyway.
func (s *Syncer) Poll(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.fetchWanted:
		case <-time.After(fetchEvery + rand.N(fetchEvery)):
		}
		cluster := s.o.Dir.ClusterID()
		if cluster == "" {
			continue
		}
		source, ok := s.mapSource(cluster)
		if !ok {
			continue
		}
		if err := s.fetchMap(ctx, source.id); err != nil {
			s.o.Logger.Debug("could not fetch the shard map", "node", source.id.Short(), "error", err)
		}
		if s.o.Maps.Map().Epoch() < source.epoch {
			s.FetchFromSystemShard(ctx, source.id)
		}
	}
}

// FetchFromSystemShard asks the nodes that have the system shard, until one answers. It is for when
// a claim was not borne out: claims only rise, so a false one is picked again and again.
func (s *Syncer) FetchFromSystemShard(ctx context.Context, asked shardmap.NodeID) {
	system, _ := s.o.Maps.Map().Shard(shardmap.SystemShard)
	for _, i := range rand.Perm(len(system.Replicas)) {
		if id := system.Replicas[i].Node; id != s.o.Self.ID && id != asked && s.fetchMap(ctx, id) == nil {
			return
		}
	}
}

// fetchMap takes over what another node of the cluster knows better: the map, and the rights of
// users.
func (s *Syncer) fetchMap(ctx context.Context, id shardmap.NodeID) error {
	m, rights, err := Fetch(ctx, s.o.Pool, id, &peerv1.FetchMapRequest{
		ClusterId: s.o.Dir.ClusterID(), HaveEpoch: s.o.Maps.Map().Epoch(), HaveAccess: s.o.Access.Held().GetVersion(),
	})
	if err != nil {
		return err
	}
	s.o.Maps.Offer(m)
	s.o.Access.Offer(rights)
	return nil
}

// mapClaim is a node, and the epoch that gossip says it has; 0 if it says none.
type mapClaim struct {
	id    shardmap.NodeID
	epoch uint64
}

// mapSource picks the node to ask: one that shows a higher epoch than ours, else any
// member of the cluster. It picks at random, so that an unreachable node does not keep
// us from the others.
func (s *Syncer) mapSource(cluster string) (mapClaim, bool) {
	var newer, others []mapClaim
	held := s.o.Maps.Map()
	for _, m := range s.o.Gossip.Members() {
		switch {
		case m.ID == s.o.Self.ID || m.Cluster != cluster:
		case m.Epoch > held.Epoch():
			newer = append(newer, mapClaim{m.ID, m.Epoch})
		default:
			others = append(others, mapClaim{m.ID, m.Epoch})
		}
	}
	if len(newer) == 0 && len(others) == 0 {
		for _, node := range held.Nodes() {
			if node.ID != s.o.Self.ID {
				others = append(others, mapClaim{id: node.ID})
			}
		}
	}
	for _, from := range [][]mapClaim{newer, others} {
		if len(from) > 0 {
			return from[rand.N(len(from))], true
		}
	}
	return mapClaim{}, false
}

// Fetch asks a node for a newer map, and for newer rights of users. Either may be nil.
func Fetch(ctx context.Context, pool *peers.Pool, id shardmap.NodeID, req *peerv1.FetchMapRequest,
) (m *shardmap.Map, rights *peerv1.VersionedAccess, err error) {
	resp, err := pool.Peer(id, peers.StatusTimeout, wire.Unsent).FetchMap(ctx, req)
	if err == nil && resp.GetMap() != nil {
		m, err = wire.MapFromProto(resp.GetMap())
	}
	return m, resp.GetAccess(), err
}

// FetchMap implements peerv1.PeerServer.
func (s *Syncer) FetchMap(_ context.Context, req *peerv1.FetchMapRequest) (*peerv1.FetchMapResponse, error) {
	if err := s.o.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	resp := new(peerv1.FetchMapResponse)
	if m := s.o.Maps.Map(); m.Epoch() > req.GetHaveEpoch() {
		resp.Map = wire.MapToProto(m)
	}
	// Whoever has version 0 may not know yet that there is none.
	if held := s.o.Access.Held(); held.GetVersion() > req.GetHaveAccess() || req.GetHaveAccess() == 0 {
		resp.Access = held
	}
	return resp, nil
}
