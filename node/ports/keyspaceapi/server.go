package keyspaceapi

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
	"github.com/ringfort/ringfort/node/data/executor"
)

// maxRequestBytes bounds what a call keeps for as long as it lasts. The cursor of 1,024 shards fits easily.
const maxRequestBytes = 64 << 10

// Streams runs calls within the node's limits, as *kvserver.Server does.
type Streams interface {
	// ServeRouted runs serve, and ends the call if a function that it passes to guard blocks for too long.
	ServeRouted(ctx context.Context, serve func(ctx context.Context, guard func(send func() error) error) error) error
}

// Server implements kvv1.KeyspaceServer. The gRPC server must have identified the caller.
type Server struct {
	kvv1.UnsafeKeyspaceServer

	executor *executor.Executor
	streams  Streams
	now      func() time.Time
	stopping context.Context
	stop     context.CancelFunc
}

// New returns a server that reads through an executor. shardTime estimates the time in which changes are dated.
func New(e *executor.Executor, streams Streams, shardTime func() time.Time) *Server {
	s := &Server{executor: e, streams: streams, now: shardTime}
	s.stopping, s.stop = context.WithCancel(context.Background())
	return s
}

// Stop tells the clients of all watches to use another node.
func (s *Server) Stop() { s.stop() }

// call is one scan or watch.
type call struct {
	ctx    context.Context
	memory *clientmem.Account
	guard  func(send func() error) error
}

func (s *Server) serve(ctx context.Context, request proto.Message, run func(call) error) error {
	if size := proto.Size(request); size > maxRequestBytes {
		return kverr.New(kverr.TooLarge, "the request has %d bytes, and the limit is %d; check its keys, cursor and position", size, maxRequestBytes)
	}
	if database.From(ctx) == database.All {
		return invalid("header %s: select one database, from 0 to %d", database.Header, database.Count-1)
	}
	return s.streams.ServeRouted(ctx, func(ctx context.Context, guard func(func() error) error) error {
		memory := access.From(ctx).Usage.Memory(s.executor.Memory()).NewRequestAccount()
		defer memory.Release()
		return run(call{ctx: executor.Identified(ctx), memory: memory, guard: guard})
	})
}

func invalid(format string, args ...any) error { return kverr.New(kverr.Invalid, format, args...) }
