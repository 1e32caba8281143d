package stepstream

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/shardmap"
)

// pair is a client and the node that it sends to.
type pair struct {
	peerv1.UnimplementedPeerServer
	serve  func(peerv1.Peer_ApplyStepsServer) error
	conn   *grpc.ClientConn
	down   error
	client *Client
}

func (p *pair) ApplySteps(stream peerv1.Peer_ApplyStepsServer) error { return p.serve(stream) }

func (p *pair) Ready(context.Context, shardmap.NodeID) (*grpc.ClientConn, error) {
	return p.conn, p.down
}

func connect(t *testing.T, serve func(peerv1.Peer_ApplyStepsServer) error) *pair {
	p, listener, server := &pair{serve: serve}, bufconn.Listen(1<<16), grpc.NewServer(grpc.WaitForHandlers(true))
	peerv1.RegisterPeerServer(server, p)
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // it ends with Stop
	var err error
	p.conn, err = grpc.NewClient("passthrough:node", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	if err != nil {
		t.Fatal(err)
	}
	p.client = NewClient(p, func() string { return "ours" })
	t.Cleanup(func() {
		p.client.Close()
		if err := p.conn.Close(); err != nil {
			t.Error(err)
		}
		server.Stop()
		serving.Wait()
	})
	return p
}

func (p *pair) apply(step string, limit time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	response, err := p.client.Apply(ctx, "node", &peerv1.StepRequest{Step: []byte(step)})
	return string(response.GetResult()), err
}

func anyCluster(string) error { return nil }

func echo(_ context.Context, r *peerv1.StepRequest) *peerv1.StepResponse {
	return &peerv1.StepResponse{Result: r.Step}
}

func serving(apply Handler) func(peerv1.Peer_ApplyStepsServer) error {
	return func(stream peerv1.Peer_ApplyStepsServer) error { return Serve(stream, anyCluster, apply) }
}

func TestEachCallerGetsItsResponseWhileOneStepWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		p := connect(t, serving(func(ctx context.Context, r *peerv1.StepRequest) *peerv1.StepResponse {
			if string(r.Step) == "waits" {
				<-release
			}
			return echo(ctx, r)
		}))
		check := func(step string) {
			if got, err := p.apply(step, time.Minute); got != step || err != nil {
				t.Errorf("step %.10q: got %.10q, %v", step, got, err)
			}
		}
		var slow, others sync.WaitGroup
		slow.Go(func() { check("waits") })
		synctest.Wait()
		for i := range 200 {
			others.Go(func() { check(fmt.Sprint(i, strings.Repeat(".", i*i*i/20))) }) // some exceed batchBytes
		}
		others.Wait()
		close(release)
		slow.Wait()
	})
}

func TestTX2_AStepIsInDoubtOnceItWasSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var streams, received atomic.Int32
		p := connect(t, func(stream peerv1.Peer_ApplyStepsServer) error {
			if streams.Add(1) == 1 {
				_, err := stream.Recv()
				return errors.Join(err, errors.New("the stream broke"))
			}
			return Serve(stream, anyCluster, func(ctx context.Context, r *peerv1.StepRequest) *peerv1.StepResponse {
				received.Add(1)
				if string(r.Step) == "late" {
					time.Sleep(time.Duration(r.TimeLeftUs)*time.Microsecond + time.Millisecond)
				}
				return echo(ctx, r)
			})
		})
		if _, err := p.apply("lost", time.Minute); kverr.KindOf(err) != kverr.OutcomeUnknown || !strings.Contains(err.Error(), "the stream broke") {
			t.Errorf("on a stream that broke: %v", err)
		}
		if _, err := p.apply("late", time.Second); kverr.KindOf(err) != kverr.OutcomeUnknown {
			t.Errorf("after its deadline: %v", err)
		}
		time.Sleep(time.Second) // the late response arrives
		if got, err := p.apply("next", time.Second); got != "next" || err != nil || received.Load() != 2 || streams.Load() != 2 {
			t.Errorf("got %q, %v; the node received %d steps, and had %d streams", got, err, received.Load(), streams.Load())
		}
	})
}

func TestTX2_AStepThatIsReportedAsNotSentIsNeverSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		resume := make(chan struct{})
		var received sync.Map
		p := connect(t, func(stream peerv1.Peer_ApplyStepsServer) error {
			<-resume
			return Serve(stream, anyCluster, func(ctx context.Context, r *peerv1.StepRequest) *peerv1.StepResponse {
				received.Store(r.Step[0], true)
				return echo(ctx, r)
			})
		})
		kinds := make([]kverr.Kind, 40)
		for i := range kinds {
			_, err := p.apply(string(rune(i))+strings.Repeat(".", batchBytes), time.Second)
			kinds[i] = kverr.KindOf(err)
		}
		close(resume)
		synctest.Wait()
		if kinds[len(kinds)-1] != kverr.Unavailable {
			t.Fatalf("the stream did not fill up: %v", kinds)
		}
		for i, kind := range kinds {
			if _, arrived := received.Load(byte(i)); arrived != (kind == kverr.OutcomeUnknown) {
				t.Errorf("step %d ended as %v, and arrived: %t", i, kind, arrived)
			}
		}
	})
}

func TestAStepIsNotSentWithoutAConnectionOrAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := connect(t, serving(echo))
		p.down = errors.New("connection refused")
		if _, err := p.apply("step", time.Second); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("without a connection: %v", err)
		}
		p.down = nil
		p.client.Close()
		if _, err := p.apply("step", time.Second); kverr.KindOf(err) != kverr.Unavailable {
			t.Errorf("after Close: %v", err)
		}
	})
}

func TestStepsOfAnotherClusterAreNotApplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := connect(t, func(stream peerv1.Peer_ApplyStepsServer) error {
			return Serve(stream, func(id string) error { return fmt.Errorf("this node is not in cluster %s", id) }, echo)
		})
		if got, err := p.apply("step", time.Second); err == nil || !strings.Contains(err.Error(), "not in cluster ours") {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestTX2_AStepThatAStrangerRefusesIsNotInDoubt(t *testing.T) {
	for _, refusal := range []kverr.Kind{kverr.NotInitialized, kverr.WrongCluster} {
		synctest.Test(t, func(t *testing.T) {
			check := func(string) error { return wire.StatusFromError(kverr.New(refusal, "another node has the address")) }
			p := connect(t, func(stream peerv1.Peer_ApplyStepsServer) error { return Serve(stream, check, echo) })
			if _, err := p.apply("step", time.Second); kverr.KindOf(err) != kverr.Unavailable {
				t.Errorf("a refusal as %v gives %v of kind %v", refusal, err, kverr.KindOf(err))
			}
		})
	}
}

func TestAServerStopsReceivingWhileNobodyReadsItsResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sent, responseBytes = 100, 1 << 20
		var applied atomic.Int32
		p := connect(t, serving(func(context.Context, *peerv1.StepRequest) *peerv1.StepResponse {
			applied.Add(1)
			return &peerv1.StepResponse{Result: make([]byte, responseBytes)}
		}))
		stream, err := peerv1.NewPeerClient(p.conn).ApplySteps(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for range sent {
			if err := stream.Send(&peerv1.ApplyStepsRequest{Requests: []*peerv1.StepRequest{{}}}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		if n := applied.Load(); n > 2*maxBacklog/responseBytes {
			t.Errorf("%d responses of %d bytes have piled up", n, responseBytes)
		}
		for range sent {
			if _, err := stream.Recv(); err != nil {
				t.Fatal(err)
			}
		}
	})
}
