package scanpool

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
)

// endlessRange is a node whose scans never run out of pages of 1 MiB.
type endlessRange struct{ sent atomic.Int64 }

func (r *endlessRange) Scan(ctx context.Context, _ ...grpc.CallOption) (kvv1.Ranges_ScanClient, error) {
	return endlessStream{ctx: ctx, node: r}, nil
}

type endlessStream struct {
	kvv1.Ranges_ScanClient
	ctx  context.Context
	node *endlessRange
}

func (endlessStream) Send(*kvv1.NodeScanRequest) error { return nil }

var largePage = make([]byte, 1<<20)

func (s endlessStream) RecvMsg(m any) error {
	s.node.sent.Add(1)
	m.(proto.Message).ProtoReflect().SetUnknown(largePage)
	return s.ctx.Err()
}

func TestOnlySomeStreamsOfAConnectionReadFarAhead(t *testing.T) {
	const others = 10
	synctest.Test(t, func(t *testing.T) {
		node := new(endlessRange)
		pool := New(node)
		for range 2 { // the places are free again for the second round
			node.sent.Store(0)
			var pacers []*Pacer
			for range maxFarAhead + others {
				stream, err := pool.Get(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				pacers = append(pacers, stream.Pace(PageItems))
			}
			time.Sleep(time.Second)
			const pagesIfFar = bytesAhead>>20 + pagesAhead - 1
			if got, want := node.sent.Load(), int64(maxFarAhead*pagesIfFar+others); got != want {
				t.Errorf("the streams have read %d pages ahead, want %d", got, want)
			}
			for _, p := range pacers {
				p.End()
			}
		}
	})
}
