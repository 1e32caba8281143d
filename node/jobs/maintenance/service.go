package maintenance

import (
	"context"
	"log/slog"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/controller"
	"github.com/ringfort/ringfort/node/peers"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// Options are the parts of a node that the service uses. All are required.
type Options struct {
	Self       shardmap.NodeID
	Controller *controller.Controller
	Store      *raftstore.Store
	Metrics    func() prometheus.Gatherer
	Peers      *peers.Pool
	Logger     *slog.Logger
}

// Service implements adminv1.MaintenanceServer.
type Service struct {
	adminv1.UnimplementedMaintenanceServer
	o       Options
	reading chan struct{} // one element for each diagnostic call in progress
}

// New returns the service of one node.
func New(o Options) *Service { return &Service{o: o, reading: make(chan struct{}, maxReads)} }

// CordonNode implements adminv1.MaintenanceServer.
func (s *Service) CordonNode(ctx context.Context, req *adminv1.CordonNodeRequest) (*adminv1.CordonNodeResponse, error) {
	until, err := s.o.Controller.Cordon(ctx, shardmap.NodeID(req.GetNode()), duration(req.GetDurationUs()), req.GetForce())
	return &adminv1.CordonNodeResponse{UntilUs: until}, err
}

// UncordonNode implements adminv1.MaintenanceServer.
func (s *Service) UncordonNode(ctx context.Context, req *adminv1.UncordonNodeRequest) (*adminv1.UncordonNodeResponse, error) {
	was, err := s.o.Controller.Uncordon(ctx, shardmap.NodeID(req.GetNode()))
	return &adminv1.UncordonNodeResponse{WasCordoned: was}, err
}

// Compact implements adminv1.MaintenanceServer.
func (s *Service) Compact(_ *adminv1.CompactRequest, stream grpc.ServerStreamingServer[adminv1.CompactResponse]) error {
	s.o.Logger.Info("a manual compaction was requested")
	c, err := s.o.Store.Compact(stream.Context(), func(done, total uint64) {
		_ = stream.Send(&adminv1.CompactResponse{DoneBytes: done, TotalBytes: total}) // a failure ends the context
	})
	if err != nil {
		s.o.Logger.Warn("a manual compaction did not finish", "error", err)
		return err
	}
	s.o.Logger.Info("a manual compaction finished",
		"bytes_before", c.Before.StateBytes()+c.Before.LogBytes(), "bytes_after", c.After.StateBytes()+c.After.LogBytes())
	return stream.Send(&adminv1.CompactResponse{Result: &adminv1.CompactResult{
		StateBytesBefore: c.Before.StateBytes(), StateBytesAfter: c.After.StateBytes(),
		LogBytesBefore: c.Before.LogBytes(), LogBytesAfter: c.After.LogBytes(), Warnings: c.Warnings,
	}})
}

// duration converts microseconds without overflowing.
func duration(micros uint64) time.Duration {
	return time.Duration(min(micros, math.MaxInt64/1000)) * time.Microsecond
}
