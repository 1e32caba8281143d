package sharedrestore

import (
	"context"
	"math"
	"sync/atomic"

	"google.golang.org/grpc"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/backup/restores"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/shardmap"
)

// Divide returns the ends of parts of about equal size. If there are enough shards, which must be in order,
// each part consists of whole ones.
func Divide(parts int, shards []shardmap.Arc) (ends []uint32) {
	for i := 1; i <= parts; i++ {
		if len(shards) >= parts {
			ends = append(ends, uint32(shards[i*len(shards)/parts-1].To))
		} else {
			ends = append(ends, uint32(restores.PartEnd(i, parts)))
		}
	}
	return ends
}

// Part is the slots that a participant has leased.
type Part struct {
	Number, Of int // the first part has the number 1
	Slots      shardmap.Arc
	// Resumed says that the slots may have keys from an earlier attempt.
	Resumed bool

	held    *atomic.Uint32 // how many steps all processes hold
	fence   uint64
	install func(context.Context) error
}

// Fence makes the shards of the part refuse its earlier holders, and returns the options of the client that
// writes it. No shard applies a write of that client after the next holder has called Fence, or once it serves
// clients again, however long the process or the write was delayed (BK9).
func (p *Part) Fence(ctx context.Context) ([]client.Option, error) {
	return fenced(p.fence), p.install(ctx)
}

// Scanning returns the options of a client that scans shards while they are closed for a restore.
func Scanning() []client.Option { return fenced(0) }

func fenced(fence uint64) []client.Option {
	mark := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
		return open(restoring.WithFence(ctx, fence), desc, conn, method, opts...)
	}
	return []client.Option{clienthooks.WithRestoreFence(fence).(client.Option), client.WithDialOptions(grpc.WithChainStreamInterceptor(mark))}
}

// Pace turns the rate and the share of a whole restore into those of this part.
func (p *Part) Pace(o *restores.RestoreOptions) {
	if o.Rate > 0 {
		o.Rate = max(1, o.Rate/int64(p.Of))
	}
	if whole := o.Share; whole != nil {
		o.Share = func() float64 { return shareOfEach(whole(), p.held.Load()) }
	}
}

// shareOfEach returns the fraction of the time in which each of some independent processes may write, so that
// at least one of them writes for the given fraction.
func shareOfEach(whole float64, processes uint32) float64 {
	return 1 - math.Pow(1-whole, 1/float64(max(1, processes)))
}
