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
	_ "github.com/ringfort/ringfort/internal/racebubble"
)

// largeAnswers answers both of its methods with a message that exceeds the allowance.
func largeAnswers() *grpc.ServiceDesc {
	answer := wrapperspb.Bytes(make([]byte, 2*clientmem.Allowance))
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
				pool, pause, listener := clientmem.NewPool(1<<20, nil), pauseBeforeQueueing{make(chan struct{})}, bufconn.Listen(1<<20)
				server := grpc.NewServer(grpc.Creds(Credentials(insecure.NewCredentials(), pool, nil)), grpc.ForceServerCodecV2(Codec()), grpc.StatsHandler(pause))
				Registrar(server).RegisterService(largeAnswers(), nil)
				go func() { _ = server.Serve(listener) }()
				defer server.Stop()
				conn, err := grpc.NewClient("passthrough:node", grpc.WithTransportCredentials(insecure.NewCredentials()),
					grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()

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
