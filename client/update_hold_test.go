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
	c := kvtest.NewServer(t).Client(beforeSends(func(m any) {
		if req, isHold := m.(*kvv1.HoldRequest); isHold {
			expected.Store(fmt.Sprintf("%s", req.Writes))
		}
	}))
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

// beforeSends calls a function with each message of a stream, before that is sent.
func beforeSends(f func(m any)) client.Option {
	return client.WithDialOptions(grpc.WithChainStreamInterceptor(
		func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
			stream, err := open(ctx, desc, cc, method, opts...)
			return observedStream{stream, f}, err
		}))
}

type observedStream struct {
	grpc.ClientStream
	before func(m any)
}

func (s observedStream) SendMsg(m any) error {
	s.before(m)
	return s.ClientStream.SendMsg(m)
}
