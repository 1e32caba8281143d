package userlimits

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
)

func TestUL1_EveryScanOfAReusedStreamCountsOnce(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		var streams atomic.Int32
		app := c.client("app", client.WithDialOptions(grpc.WithChainStreamInterceptor(
			func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string, open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
				if method == kvv1.Ranges_Scan_FullMethodName {
					streams.Add(1)
				}
				return open(ctx, desc, cc, method, opts...)
			})))
		scanTwentyTimes := func() *adminv1.ClientUsage {
			for range 20 {
				for _, err := range app.Scan(t.Context(), client.Prefix("dir/")) {
					c.must(err)
				}
			}
			return c.usage()[0]
		}
		c.limit(&adminv1.UserLimits{MaxRate: 20})
		if u := scanTwentyTimes(); u.Refused["rate"] != 0 || streams.Load() != 1 {
			t.Errorf("20 scans took %d streams, and the usage is %v", streams.Load(), u)
		}
		if u := scanTwentyTimes(); u.Refused["rate"] == 0 {
			t.Errorf("beyond the limit, the usage is %v", u)
		}
	})
}

func TestAScanLearnsOfItsRefusalBeforeItsDeadline(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxRate: 1})
		app := c.client("app", client.WithTimeout(50*time.Millisecond))
		_, err := app.PutMany(t.Context(), slices.Repeat([]client.KV{{Key: "k"}}, 500))
		c.wantRefusal(err, "--max-rate") // later refusals are delayed

		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		defer cancel()
		var last error
		for _, err := range app.Scan(ctx, client.Prefix("dir/")) {
			last = err
		}
		c.wantRefusal(last, "--max-rate")
	})
}
