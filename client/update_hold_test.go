package client_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/kvtest"
)

func TestRG5_AHoldExpectsTheWritesOfTheLastRunThatHadAny(t *testing.T) {
	var expected atomic.Value
	c := kvtest.NewServer(t).Client(client.WithDialOptions(grpc.WithChainStreamInterceptor(
		func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			stream, err := open(ctx, desc, cc, method, opts...)
			return holdRecorder{stream, &expected}, err
		})))
	runs := 0
	err := c.Update(t.Context(), func(tx *client.Tx) error {
		runs++
		_, err := tx.Count(client.Prefix("d/"))
		if runs < 3 {
			putOnes(t, c, "d/1")
		}
		if runs == 1 {
			tx.Put("out", nil)
		}
		return err
	})
	if got := expected.Load(); got != "[out]" || err != nil {
		t.Errorf("the hold expects writes of %v: %v", got, err)
	}
}

type holdRecorder struct {
	grpc.ClientStream
	writes *atomic.Value
}

func (r holdRecorder) SendMsg(m any) error {
	if req, isHold := m.(*kvv1.HoldRequest); isHold {
		r.writes.Store(fmt.Sprintf("%s", req.Writes))
	}
	return r.ClientStream.SendMsg(m)
}
