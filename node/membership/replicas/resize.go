package replicas

import (
	"context"
	"fmt"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// SplitShard implements peerv1.PeerServer.
func (s *Service) SplitShard(ctx context.Context, req *peerv1.SplitShardRequest) (*peerv1.SplitShardResponse, error) {
	if err := s.o.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	g, here := s.o.Replicas.Group(shardmap.ShardID(req.GetShard()))
	if !here || !g.Status().Ready {
		return nil, kverr.New(kverr.NotLeader, "shard %d: node %s is not the leader", req.GetShard(), s.o.Self.Name)
	}
	if req.GetChild() != nil {
		rec, err := wire.RecordFromProto(req.GetRecord())
		if err != nil {
			return nil, err
		}
		child, err := wire.RecordFromProto(req.GetChild())
		if err != nil {
			return nil, err
		}
		if err := g.Split(ctx, rec, child); err != nil {
			return nil, err
		}
	}
	resp := &peerv1.SplitShardResponse{Record: wire.RecordToProto(g.Record())}
	if last := g.Lineage(); last.Child.Shard != 0 {
		resp.Child = wire.RecordToProto(last.Child)
	}
	return resp, nil
}

// PrepareSplit implements peerv1.PeerServer.
func (s *Service) PrepareSplit(ctx context.Context, req *peerv1.PrepareSplitRequest) (*peerv1.PrepareSplitResponse, error) {
	if err := s.o.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return nil, err
	}
	g, here := s.o.Replicas.Group(shardmap.ShardID(req.GetShard()))
	if !here || g.Blank() {
		return nil, kverr.New(kverr.Unavailable, "node %s has no data for shard %d", s.o.Self.Name, req.GetShard())
	}
	rec := g.Record() // before: what it says is durable then
	if req.GetFlush() {
		if err := s.o.Store.FinishMerge(ctx, g); err != nil {
			return nil, fmt.Errorf("shard %d: prepare to change its slot range: %w", req.GetShard(), err)
		}
	}
	bytes, middle, before, err := g.Applied().Size()
	if err != nil {
		return nil, err
	}
	return &peerv1.PrepareSplitResponse{
		Record: wire.RecordToProto(rec), Bytes: bytes, Middle: uint32(middle), Before: before,
		WriteMiddle: uint32(g.WriteMiddle()), EphemeralMiddle: uint32(g.EphemeralMiddle()),
	}, nil
}

// MergeShard implements peerv1.PeerServer.
func (s *Service) MergeShard(ctx context.Context, req *peerv1.MergeShardRequest) (*peerv1.MergeShardResponse, error) {
	rec, err := s.mergeShard(ctx, req)
	if err != nil {
		return nil, err
	}
	return &peerv1.MergeShardResponse{Record: wire.RecordToProto(rec)}, nil
}

func (s *Service) mergeShard(ctx context.Context, req *peerv1.MergeShardRequest) (rec shardmap.Record, err error) {
	if err := s.o.Dir.CheckCluster(req.GetClusterId()); err != nil {
		return rec, err
	}
	left, err := wire.RecordFromProto(req.GetLeft())
	if err != nil {
		return rec, err
	}
	right, err := wire.RecordFromProto(req.GetRight())
	if err != nil {
		return rec, err
	}
	m := state.Merge{Left: left, Right: right}
	shard := left.Shard
	switch req.GetStep() {
	case peerv1.MergeStep_MERGE_STEP_READY:
		store := s.o.Store
		return right, store.MergeReady(ctx, m)
	case peerv1.MergeStep_MERGE_STEP_CHECK:
	case peerv1.MergeStep_MERGE_STEP_FREEZE:
		m.Step, shard = state.MergeFreeze, right.Shard
	case peerv1.MergeStep_MERGE_STEP_THAW:
		m.Step, shard = state.MergeThaw, right.Shard
	case peerv1.MergeStep_MERGE_STEP_COMMIT:
		m.Step = state.MergeCommit
	case peerv1.MergeStep_MERGE_STEP_ABORT:
		m.Step = state.MergeAbort
	default:
		return rec, kverr.New(kverr.Invalid, "merge step %d is not supported by this version", req.GetStep())
	}
	g, here := s.o.Replicas.Group(shard)
	if !here || !g.Status().Ready {
		return rec, kverr.New(kverr.NotLeader, "shard %d: node %s is not the leader", shard, s.o.Self.Name)
	}
	if req.GetStep() == peerv1.MergeStep_MERGE_STEP_CHECK {
		return left, g.MayMerge(ctx, m)
	}
	if m.Step == state.MergeThaw && s.o.Maps.Map().Fenced(left) {
		return g.Thaw(ctx, left, right)
	}
	return g.Merge(ctx, m)
}
