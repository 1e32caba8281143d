package seeding

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/seedmark"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/shardmap"
)

// maxClockOffset is how far the clock of a node that seeds may be from the majority.
const maxClockOffset = 5 * time.Second

// Replicas are this node's replicas, as raftstore.Store has them.
type Replicas interface {
	HasLog(shardmap.ShardID) bool
	RetiredOrQuarantined(shardmap.ShardID, shardmap.ReplicaID) bool
	SeedFromTables(ctx context.Context, spec snapshot.SeedSpec, fill func(*snapshot.Seed) error) error
}

// Service implements adminv1.SeedsServer.
type Service struct {
	adminv1.UnsafeSeedsServer

	Self         shardmap.Node
	Map          func() *shardmap.Map
	Form         func(context.Context, *adminv1.InitSeededRequest) (*adminv1.InitResponse, error)
	Replicas     Replicas
	Clock        clock.Clock
	ClusterClock *backup.Clock
	Logger       *slog.Logger
}

// InitSeeded implements adminv1.SeedsServer.
func (s *Service) InitSeeded(ctx context.Context, req *adminv1.InitSeededRequest) (*adminv1.InitResponse, error) {
	if req.GetBackup() == "" {
		return nil, kverr.New(kverr.Invalid, "the request names no backup")
	}
	return s.Form(ctx, req)
}

// SeedShard implements adminv1.SeedsServer.
func (s *Service) SeedShard(stream adminv1.Seeds_SeedShardServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	ctx, header := stream.Context(), first.GetHeader()
	rec, seeded, err := s.find(header)
	if err != nil {
		return err
	}
	if seeded {
		return stream.Send(&adminv1.SeedShardResponse{Seeded: true})
	}
	now, err := s.now(ctx)
	if err != nil {
		return err
	}
	spec := snapshot.SeedSpec{Record: rec, Bytes: header.GetBytes(), Now: now, TTLsAt: header.GetTtlsAtUs()}
	return s.Replicas.SeedFromTables(ctx, spec, func(seed *snapshot.Seed) error {
		s.Logger.Info("loading a shard from a backup", "shard", rec.Shard, "slots", rec.Arc, "from_slot", seed.From())
		return receive(stream, seed)
	})
}

// find returns the shard that a header names, and whether it already has its seed.
func (s *Service) find(header *adminv1.SeedHeader) (rec shardmap.Record, seeded bool, err error) {
	m := s.Map()
	if m == nil {
		return rec, false, kverr.New(kverr.Unavailable, "node %s has no shard map yet", s.Self.Name)
	}
	if !seedmark.Is(m.Restoring()) || m.Restoring() != header.GetRestoring() {
		return rec, false, kverr.New(kverr.Conflict, "the cluster is not being formed from backup %.100q", header.GetRestoring())
	}
	rec, known := m.Shard(shardmap.ShardID(header.GetShard()))
	if !known || rec.Shard == shardmap.SystemShard {
		return rec, false, kverr.New(kverr.Invalid, "there is no data shard %d", header.GetShard())
	}
	if !seedmark.MayAwait(m.Restoring(), rec.ArcEpoch, rec.MemberEpoch) {
		return rec, true, nil
	}
	if _, here := rec.On(s.Self.ID); !here {
		return rec, false, kverr.New(kverr.Conflict, "shard %d does not belong on node %s", rec.Shard, s.Self.Name)
	}
	if s.Replicas.RetiredOrQuarantined(rec.Shard, rec.Replicas[0].ID) {
		return rec, false, kverr.New(kverr.Conflict, "the only replica of shard %d cannot run: %s", rec.Shard, seedmark.StartOver)
	}
	return rec, s.Replicas.HasLog(rec.Shard), nil
}

// now returns the time of the cluster. A shard with one replica follows its node's clock, so a wrong
// one would expire the restored keys (SD3).
func (s *Service) now(ctx context.Context) (uint64, error) {
	if !s.ClusterClock.Sync(ctx) && len(s.Map().Nodes()) > 1 {
		return 0, kverr.New(kverr.Unavailable, "no majority confirms the clock of node %s: start all nodes and synchronize their clocks", s.Self.Name)
	}
	now := s.ClusterClock.Now()
	if offset := now.Sub(time.UnixMicro(int64(s.Clock.WallMicros()))).Abs(); offset > maxClockOffset {
		return 0, kverr.New(kverr.Conflict, "the clock of node %s differs from the other nodes' by %s: synchronize it", s.Self.Name, offset.Round(time.Second))
	}
	return uint64(now.UnixMicro()), nil
}

func receive(stream adminv1.Seeds_SeedShardServer, seed *snapshot.Seed) error {
	if err := stream.Send(&adminv1.SeedShardResponse{FromSlot: uint32(seed.From())}); err != nil {
		return err
	}
	for {
		req, err := stream.Recv()
		if errors.Is(err, io.EOF) { // SD1
			return kverr.New(kverr.Invalid, "the stream ended before its last record")
		} else if err != nil {
			return err
		}
		for _, r := range req.GetRecords() {
			if !backup.Seedable(r) {
				return kverr.New(kverr.Invalid, "key %.100q is a collection or has an invalid name", r.GetKey())
			}
			if err := seed.Add(r.GetKey(), r.GetValue(), r.GetExpires()); err != nil {
				return err
			}
		}
		if req.GetLast() {
			return nil
		}
	}
}
