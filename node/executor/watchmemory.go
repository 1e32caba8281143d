package executor

import (
	"context"
	"iter"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/kverr"
)

// This file charges what the client library holds for a watch: one frame and one flow control window for
// each shard.

const (
	// streamWindow is the smallest that gRPC allows. A larger message gets more once it is being read.
	streamWindow = 64 << 10
	// changeOverhead is what a decoded change takes beside its encoded size.
	changeOverhead = 256
)

var errSlowWatch = kverr.New(kverr.Overloaded, "the watch was ended to free memory, because its changes were read too slowly; resume from the last position")

// evictKey is the context key of the function that ends a watch with errSlowWatch.
type evictKey struct{}

// evictable runs a watch that any of its streams can end.
func evictable(ctx context.Context, watch func(context.Context) iter.Seq2[client.Changes, error]) iter.Seq2[client.Changes, error] {
	return func(yield func(client.Changes, error) bool) {
		ctx, cancel := context.WithCancelCause(ctx)
		defer cancel(nil)
		for changes, err := range watch(context.WithValue(ctx, evictKey{}, func() { cancel(errSlowWatch) })) {
			if err != nil && context.Cause(ctx) == errSlowWatch {
				err = errSlowWatch
			}
			if !yield(changes, err) {
				return
			}
		}
	}
}

// chargeWatches returns the dial options that charge the streams of evictable watches.
func chargeWatches(pool *clientmem.Pool) []grpc.DialOption {
	intercept := func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		stream, err := open(ctx, desc, cc, method, opts...)
		evict, ok := ctx.Value(evictKey{}).(func())
		if err != nil || !ok || method != kvv1.KV_Watch_FullMethodName {
			return stream, err
		}
		s := &watchStream{ClientStream: stream, ctx: ctx, frame: pool.NewAccount()}
		s.wait = pool.NewWait(evict, s.frame)
		s.wait.Backlog = 2 * streamWindow // the sender queues as much again
		context.AfterFunc(ctx, s.release)
		return s, nil
	}
	return []grpc.DialOption{grpc.WithStaticStreamWindowSize(streamWindow), grpc.WithChainStreamInterceptor(intercept)}
}

// watchStream charges each frame until the next one is asked for.
type watchStream struct {
	grpc.ClientStream
	ctx   context.Context
	frame *clientmem.Account
	wait  *clientmem.Wait
}

// RecvMsg implements grpc.ClientStream. After a refusal, the library asks for the same changes again.
func (s *watchStream) RecvMsg(message any) error {
	s.release()
	if err := s.ClientStream.RecvMsg(message); err != nil {
		return err
	}
	frame := message.(*kvv1.WatchFrame)
	size := proto.Size(frame)
	for _, set := range frame.Sets {
		size += changeOverhead * len(set.Changes)
	}
	if err := s.frame.Reserve(size); err != nil {
		return err
	}
	if s.wait.Begin(); s.ctx.Err() != nil { // the stream may have been released already
		s.release()
	}
	return nil
}

func (s *watchStream) release() {
	s.wait.Reset()
	s.frame.Release()
}
