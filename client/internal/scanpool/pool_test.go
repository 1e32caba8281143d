package scanpool

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
)

// service records the context of each stream.
type service []context.Context

func (s *service) Scan(ctx context.Context, _ ...grpc.CallOption) (kvv1.Ranges_ScanClient, error) {
	*s = append(*s, ctx)
	return nil, nil
}

func (s *service) want(t *testing.T, opened, open int) {
	t.Helper()
	synctest.Wait()
	alive := 0
	for _, ctx := range *s {
		if ctx.Err() == nil {
			alive++
		}
	}
	if len(*s) != opened || alive != open {
		t.Fatalf("%d of %d streams are open, want %d of %d", alive, len(*s), open, opened)
	}
}

func borrow(ctx context.Context, p *Pool) (*Stream, context.CancelFunc) {
	ctx, end := context.WithCancel(ctx)
	s, _ := p.Get(ctx) // the service never fails
	return s, end
}

func TestAStreamOutlivesOnlyACompletedScanWithoutHeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var node service
		p, ctx := New(&node), t.Context()
		for _, ctx := range []context.Context{ctx, metadata.AppendToOutgoingContext(ctx, "k", "v"), ctx} {
			s, end := borrow(ctx, p)
			s.Release()
			end()
		}
		node.want(t, 2, 1)
		s, end := borrow(ctx, p)
		time.Sleep(2 * idleTimeout)
		node.want(t, 2, 1)
		end()
		s.Release()
		borrow(ctx, p)
		node.want(t, 3, 1)
	})
}

func TestP9_IdleStreamsAreBoundedAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var node service
		p, streams := New(&node), make([]*Stream, maxIdle+1)
		for i := range streams {
			streams[i], _ = borrow(t.Context(), p)
		}
		for _, s := range streams {
			s.Release()
		}
		node.want(t, maxIdle+1, maxIdle)
		time.Sleep(idleTimeout)
		if node.want(t, maxIdle+1, 0); len(p.idle) != 0 {
			t.Errorf("the pool still holds %d streams", len(p.idle))
		}
	})
}
