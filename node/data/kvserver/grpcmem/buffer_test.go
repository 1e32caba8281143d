package grpcmem

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/ringfort/ringfort/internal/clientmem"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// window is how much the client accepts on a stream before it reads.
const window = 64 << 10

// largeAnswers answers both of its methods with a message that exceeds the allowance.
func largeAnswers() *grpc.ServiceDesc {
	answer := wrapperspb.Bytes(make([]byte, window+2*clientmem.Allowance))
	unary := func(any, context.Context, func(any) error, grpc.UnaryServerInterceptor) (any, error) {
		return answer, nil
	}
	stream := func(_ any, stream grpc.ServerStream) error { return stream.SendMsg(answer) }
	return &grpc.ServiceDesc{
		ServiceName: "Large",
		Methods:     []grpc.MethodDesc{{MethodName: "Unary", Handler: unary}},
		Streams:     []grpc.StreamDesc{{StreamName: "Stream", Handler: stream, ServerStreams: true}},
	}
}

// serveLargeAnswers returns the pool of a new server, and a client whose window is smaller than an answer.
func serveLargeAnswers(t *testing.T, options ...grpc.ServerOption) (*clientmem.Pool, *grpc.ClientConn) {
	pool, listener := clientmem.NewPool(1<<20, nil), bufconn.Listen(1<<20)
	options = append(options, grpc.Creds(Credentials(insecure.NewCredentials(), pool, nil)), grpc.ForceServerCodecV2(Codec()))
	server := grpc.NewServer(options...)
	Registrar(server).RegisterService(largeAnswers(), nil)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:node", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(window),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return pool, conn
}

// Package grpc/mem is experimental. This test fails if gRPC frees a response before it has written
// it, as it would after making a copy, or does not return it to its pool afterwards.
func TestGRPCHoldsAResponseUntilItIsWritten(t *testing.T) {
	for _, method := range []string{"Unary", "Stream"} {
		synctest.Test(t, func(t *testing.T) {
			pool, conn := serveLargeAnswers(t)
			stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, "/Large/"+method)
			if err != nil {
				t.Fatal(err)
			}
			if err := stream.SendMsg(wrapperspb.Bytes(nil)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			unread := pool.InUse()
			if err := stream.RecvMsg(wrapperspb.Bytes(nil)); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if unread == 0 || pool.InUse() != 0 {
				t.Errorf("%s: %d bytes are charged before the client reads, and %d afterwards", method, unread, pool.InUse())
			}
		})
	}
}

// pauseBeforeQueueing holds a response after gRPC has found its call alive, and before it is queued.
type pauseBeforeQueueing struct{ resume chan struct{} }

func (p pauseBeforeQueueing) HandleRPC(_ context.Context, event stats.RPCStats) {
	if _, is := event.(*stats.OutHeader); is {
		<-p.resume
	}
}

func (pauseBeforeQueueing) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context {
	return ctx
}
func (pauseBeforeQueueing) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context {
	return ctx
}
func (pauseBeforeQueueing) HandleConn(context.Context, stats.ConnStats) {}

// A charge that stayed would never end on the connection of a node, and would get a client evicted.
func TestAResponseThatCrossesTheCancellationOfItsCallIsReleased(t *testing.T) {
	for _, method := range []string{"Unary", "Stream"} {
		t.Run(method, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				pause := pauseBeforeQueueing{make(chan struct{})}
				pool, conn := serveLargeAnswers(t, grpc.StatsHandler(pause))
				ctx, cancel := context.WithCancel(t.Context())
				go func() { _ = conn.Invoke(ctx, "/Large/"+method, wrapperspb.Bytes(nil), wrapperspb.Bytes(nil)) }()
				if synctest.Wait(); pool.InUse() == 0 {
					t.Error("the response is not charged")
				}
				cancel()
				synctest.Wait()
				close(pause.resume)
				if synctest.Wait(); pool.InUse() != 0 {
					t.Errorf("%d bytes are charged after the call has ended", pool.InUse())
				}
			})
		})
	}
}
