package replicas

import (
	"context"
	"time"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// RecoverReplica implements peerv1.PeerServer.
func (s *Service) RecoverReplica(ctx context.Context, req *peerv1.RecoverReplicaRequest) (*peerv1.RecoverReplicaResponse, error) {
	if err := s.o.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	shard := shardmap.ShardID(req.GetShard())
	if req.GetReplica() != 0 {
		s.o.Logger.Warn("making the local replica the only voter of its shard", "shard", shard, "replica", req.GetReplica())
		_, err := s.o.Store.Recover(ctx, shard, shardmap.ReplicaID(req.GetReplica()),
			group.Recovery{MemberEpoch: req.GetMemberEpoch(), Term: req.GetTerm()})
		if err != nil {
			return nil, err
		}
	}
	g, here := s.o.Replicas.Group(shard)
	if !here {
		if s.o.Store.Restarts(shard) {
			return nil, kverr.New(kverr.Unavailable, "shard %d: its replica on node %s is starting", shard, s.o.Self.Name)
		}
		return &peerv1.RecoverReplicaResponse{}, nil
	}
	p, err := g.Position()
	return &peerv1.RecoverReplicaResponse{
		Replica: uint64(p.Replica), Record: wire.RecordToProto(p.Record), Term: p.Term, LastTerm: p.LastTerm, LastIndex: p.LastIndex,
		Applied: p.Applied, Blank: p.Blank, HasLeader: p.Leads || p.KnowsLeader,
	}, err
}

// SeedReplica implements peerv1.PeerServer.
func (s *Service) SeedReplica(ctx context.Context, req *peerv1.SeedReplicaRequest) (*peerv1.SeedReplicaResponse, error) {
	if err := s.o.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	shard := shardmap.ShardID(req.GetShard())
	if _, known := s.o.Maps.Map().Shard(shard); !known {
		s.o.Syncer.FetchFromSystemShard(ctx, "")
	}
	m := s.o.Maps.Map()
	rec, known := m.Shard(shard)
	if !known || shard == shardmap.SystemShard {
		return nil, kverr.New(kverr.Conflict, "the shard map of node %s has no data shard %d", s.o.Self.Name, shard)
	}
	return &peerv1.SeedReplicaResponse{}, s.Seed(ctx, m, rec, state.Seed{Version: req.GetVersion(), Restore: closedFromTheStart(m)})
}

// Seed creates the first replica of a recreated shard in place of those that m fences.
func (s *Service) Seed(ctx context.Context, m *shardmap.Map, rec shardmap.Record, seed state.Seed) error {
	s.o.Logger.Warn("creating the first replica of a recreated shard", "shard", rec.Shard, "slots", rec.Arc, "version", seed.Version)
	store := s.o.Store
	if err := recovery.Enforce(ctx, store, m, rec.Arc); err != nil {
		return err
	}
	defer s.o.Maps.SystemShardApplied() // the seed may contain a map
	defer s.o.Maps.Reannounce()         // the replica is no longer missing
	return store.Seed(ctx, rec, seed)
}

// fenceInterval is the time between two checks while the map has fences.
const fenceInterval = 5 * time.Second

// EnforceFences stops and sets aside the replicas of shards that were recreated without them.
func (s *Service) EnforceFences(ctx context.Context) {
	for {
		changed, m := s.o.Maps.Changed(), s.o.Maps.Map()
		if err := recovery.Enforce(ctx, s.o.Store, m, shardmap.Arc{}); err != nil && ctx.Err() == nil {
			s.o.Logger.Warn("could not set aside the old replica of a recreated shard", "error", err)
		}
		var again <-chan time.Time
		if len(m.Fences()) > 0 { // a replica that catches up with a split may create a fenced one
			again = time.After(fenceInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-again:
		}
	}
}
