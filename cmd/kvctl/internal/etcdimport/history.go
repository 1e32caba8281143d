package etcdimport

import (
	"context"
	"errors"
	"io"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ringfort/ringfort/internal/mvcc"
)

// history reads the events of a source in order. It uses the bare stream, because the Watch of etcd's client
// buffers without a limit what the copy has not yet taken.
type history struct {
	source *source
	next   int64 // the first revision that has not been read
	// compacted is the source's oldest revision, once read has failed with mvcc.ErrCompacted.
	compacted int64

	stream pb.Watch_WatchClient
	cancel context.CancelFunc
}

// read waits for the events of one or more whole revisions.
func (h *history) read(ctx context.Context) (events []mvcc.KeyValue, err error) {
	err = h.source.call(ctx, func(ctx context.Context) (err error) {
		events, err = h.receive(ctx)
		return err
	})
	return events, err
}

// receive is one attempt of read. The stream outlives it, unless it fails.
func (h *history) receive(ctx context.Context) (events []mvcc.KeyValue, err error) {
	var streamCtx context.Context
	if h.stream == nil {
		streamCtx, h.cancel = context.WithCancel(context.WithoutCancel(ctx))
	}
	defer context.AfterFunc(ctx, h.cancel)()
	if h.stream == nil {
		err = h.open(streamCtx)
	}
	for err == nil && len(events) == 0 {
		events, err = h.receiveOne()
	}
	if err == nil {
		h.next = events[len(events)-1].ModRevision + 1
		return events, nil
	}
	h.close()
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case errors.Is(err, io.EOF), status.Code(err) == codes.Canceled:
		return nil, status.Error(codes.Unavailable, "the watch has ended")
	}
	return nil, err
}

func (h *history) open(ctx context.Context) (err error) {
	h.stream, err = pb.NewWatchClient(h.source.client.ActiveConnection()).Watch(ctx, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return err
	}
	create := &pb.WatchCreateRequest{Key: mvcc.Everything.Key, RangeEnd: mvcc.Everything.End, StartRevision: h.next}
	_ = h.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}) // Recv has the error
	return nil
}

func (h *history) receiveOne() (events []mvcc.KeyValue, _ error) {
	res, err := h.stream.Recv()
	switch {
	case err != nil:
		return nil, err
	case res.GetCompactRevision() > 0:
		h.compacted = res.GetCompactRevision()
		return nil, mvcc.ErrCompacted
	case res.GetCanceled() && res.GetCreated():
		return nil, status.Error(codes.PermissionDenied, "a watch of all keys was refused: "+res.GetCancelReason())
	case res.GetCanceled():
		return nil, status.Error(codes.Unavailable, "the watch was canceled: "+res.GetCancelReason())
	}
	for _, event := range res.GetEvents() {
		events = append(events, keyValue(event.GetKv())) // a deletion has the version 0
	}
	return events, nil
}

func (h *history) close() {
	if h.cancel != nil {
		h.cancel()
	}
	h.stream = nil
}
