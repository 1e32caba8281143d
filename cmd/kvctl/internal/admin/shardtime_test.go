package admin

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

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
		if now, err := c.ShardTime(ctx); err != nil || !now.Equal(time.Now()) {
			t.Errorf("got %v, %v", now, err)
		}
	})
}
