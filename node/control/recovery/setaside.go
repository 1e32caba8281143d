package recovery

import (
	"bytes"
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/jobs/dump"
	"github.com/ringfort/ringfort/raftstore/storage/setaside"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// SetAsideService lets operators export and discard the replicas that a node has set aside.
type SetAsideService struct {
	adminv1.UnimplementedSetAsideServer
	Archive *setaside.Archive
	Now     func() time.Time
}

// ExportSetAside implements adminv1.SetAsideServer.
func (s SetAsideService) ExportSetAside(req *adminv1.ExportSetAsideRequest, stream grpc.ServerStreamingServer[adminv1.ExportSetAsideResponse]) error {
	return s.Archive.Read(shardmap.ReplicaID(req.GetReplica()), func(r setaside.Replica, data statedb.Reader) error {
		_, err := dump.Slots(exportWriter{stream}, data, r.Slots, s.Now())
		return err
	})
}

// DiscardSetAside implements adminv1.SetAsideServer.
func (s SetAsideService) DiscardSetAside(_ context.Context, req *adminv1.DiscardSetAsideRequest) (*adminv1.DiscardSetAsideResponse, error) {
	return &adminv1.DiscardSetAsideResponse{}, s.Archive.Discard(shardmap.ReplicaID(req.GetReplica()))
}

// maxExportMessage keeps the line of a large value within gRPC's default limit.
const maxExportMessage = 256 << 10

type exportWriter struct {
	stream grpc.ServerStreamingServer[adminv1.ExportSetAsideResponse]
}

// Write implements io.Writer.
func (w exportWriter) Write(text []byte) (written int, err error) {
	for part := range slices.Chunk(text, maxExportMessage) {
		if err := w.stream.Send(&adminv1.ExportSetAsideResponse{Text: bytes.Clone(part)}); err != nil {
			return written, err
		}
		written += len(part)
	}
	return written, nil
}

// SetAsideStatus lists an archive for the node's status.
func SetAsideStatus(archive *setaside.Archive) (all []*adminv1.SetAsideReplica) {
	for _, r := range archive.List() {
		all = append(all, &adminv1.SetAsideReplica{
			Replica: uint64(r.ID), Shard: uint64(r.Shard), Slots: &kvv1.Arc{From: uint32(r.Slots.From), To: uint32(r.Slots.To)},
			UnixUs: r.Time.UnixMicro(), Reason: r.Reason, Bytes: r.Bytes, Version: r.Version, Warnings: r.Warnings,
		})
	}
	return all
}
