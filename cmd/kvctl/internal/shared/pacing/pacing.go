package pacing

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/admin"
	"github.com/ringfort/ringfort/cmd/kvctl/internal/output"
	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/clock"
)

const (
	pollEvery = 500 * time.Millisecond
	// noteAfter is the number of polls with busy clients after which the user is told.
	noteAfter = 20
)

// AsBulk marks the operations and scans of a client as bulk work.
func AsBulk() client.Option {
	return client.WithDialOptions(grpc.WithChainStreamInterceptor(
		func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			return open(metadata.AppendToOutgoingContext(ctx, bulk.Header, "1"), desc, conn, method, opts...)
		}))
}

// Start polls the activity of clients until stop is called, and shows beside the bar whether the writes
// yield. share returns the last answer. Until there is one, the cluster counts as idle.
func Start(ctx context.Context, cluster *admin.Cluster, out *output.Printer, bar *output.Bar) (share func() float64, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var last atomic.Uint64
	last.Store(math.Float64bits(1))
	var polling sync.WaitGroup
	polling.Go(func() {
		pool, endpoints := &admin.Pool{Cluster: cluster}, cluster.Target.Endpoints
		defer pool.Close()
		for i, yielded := 0, 0; ctx.Err() == nil; _ = clock.Sleep(ctx, pollEvery) {
			answer, err := ask(ctx, pool, endpoints[i%len(endpoints)])
			if err != nil { // the writes report any real trouble
				i++
				continue
			}
			if answer < 1 {
				bar.Describe("yielding to clients (see --rate)")
				if yielded++; yielded == noteAfter {
					out.Note("writing more slowly because clients are using the cluster; --rate 0 runs at full speed")
				}
			} else {
				bar.Describe("writing")
			}
			last.Store(math.Float64bits(answer))
		}
	})
	return func() float64 { return math.Float64frombits(last.Load()) }, func() { cancel(); polling.Wait() }
}

func ask(ctx context.Context, pool *admin.Pool, address string) (share float64, err error) {
	conn, err := pool.Get(address)
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, admin.ProbeTimeout)
	defer cancel()
	answer, err := conn.ClientActivity(ctx, &adminv1.ClientActivityRequest{})
	return answer.GetShare(), err
}
