package clients

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/mirror"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestWH11_AMirrorChecksOnlyWhileItsKeysAreInSeveralShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 1})
		app := openApplication(t, c)
		var checks atomic.Int32
		count := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, call grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			if method == kvv1.Checks_Check_FullMethodName {
				checks.Add(1)
			}
			return call(ctx, method, req, reply, cc, opts...)
		}
		reader, err := client.Open(t.Context(), "kv://"+c.Servers[0].Address(), client.WithClock(clock.NewVirtual()),
			client.WithDialer(c.Dial), client.WithDialOptions(grpc.WithChainUnaryInterceptor(count)))
		if err != nil {
			t.Fatal(err)
		}
		defer reader.Close()
		m := mirror.New(reader, client.Prefix("p/"))
		defer m.Close()

		writes := 0
		write := func() {
			t.Helper()
			writes++
			app.put(fmt.Sprint("p/", writes), "v")
			time.Sleep(time.Second)
			if m.Snapshot().Len() != writes || m.Err() != nil {
				t.Fatalf("the mirror has %d of %d keys, and the error %v", m.Snapshot().Len(), writes, m.Err())
			}
		}
		wantChecks := func(when string, want bool) {
			t.Helper()
			write() // the mirror notices the new layout
			checks.Store(0)
			write()
			if got := checks.Load(); (got > 0) != want {
				t.Errorf("%s, a write causes %d checks", when, got)
			}
		}
		wantChecks("on one shard", false)
		left, _ := c.Servers[0].Node().Map().Lookup(0)
		if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: uint64(left.Shard), At: shardmap.Slots / 2}); err != nil {
			t.Fatal(err)
		}
		wantChecks("after a split", true)
		right, _ := c.Servers[0].Node().Map().Lookup(shardmap.Slots / 2)
		if _, err := c.Merge(t, &adminv1.MergeShardRequest{Shard: uint64(left.Shard), Right: uint64(right.Shard)}); err != nil {
			t.Fatal(err)
		}
		wantChecks("after a merge", false)
	})
}
