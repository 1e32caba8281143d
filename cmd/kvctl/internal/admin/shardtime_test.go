package admin

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

var shardTime = time.UnixMicro(1234)

func (node) HistoryTime(context.Context, *adminv1.HistoryTimeRequest) (*adminv1.HistoryTimeResponse, error) {
	return &adminv1.HistoryTimeResponse{TimeUs: uint64(shardTime.UnixMicro())}, nil
}

// The client library connects despite such an endpoint, so --since must not fail because of it.
func TestAHungEndpointDoesNotDelayTheShardTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := serve(t, "hung", "good")
		dial := c.Dial
		c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
			if address == "hung" {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return dial(ctx, address)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if now, err := c.ShardTime(ctx); err != nil || !now.Equal(shardTime) {
			t.Errorf("got %v, %v", now, err)
		}
	})
}
