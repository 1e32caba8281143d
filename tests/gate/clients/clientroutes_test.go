package clients

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestCN2_ClientsOutliveAllTheNodesTheyKnew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 1, Shards: 1})
		must := func(_ any, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		idle, watcher, holder := newLeaseUser(t, c, client.WithBlock()), newLeaseUser(t, c), newLeaseHolder(t, c)
		must(holder.Register(t.Context(), "owned", nil, client.MinEphemeralTTL, client.WithoutRestore()))
		must(holder.Put(t.Context(), "a/leased", []byte("old")))
		must(holder.Get(t.Context(), "a/leased"))
		seen := make(chan error, 1)
		go func() {
			for changes, err := range watcher.Watch(t.Context(), client.Prefix("a/")) {
				if err != nil || len(changes.Events) > 0 {
					seen <- err
					return
				}
			}
		}()

		for old := range 3 {
			must(c.Join(t.Context(), c.Servers[old], 1))
			from, to := c.Servers[old], c.Servers[old+1]
			for _, rec := range from.Node().Map().Records() {
				must(c.Move(t, rec.Shard, from, to))
			}
			if old == 1 {
				must(c.Split(t, &adminv1.SplitShardRequest{Shard: 2}))
			}
			nodetest.Await(t, "the node is removed", func() bool { return c.Leader(shardmap.SystemShard) != nil && c.RemoveNode(t, from) == nil })
			must(nil, from.Stop())
			time.Sleep(6 * time.Second) // longer than a new leader waits for keep-alives
		}

		must(idle.Put(t.Context(), "a/leased", []byte("new")))
		must(nil, <-seen)
		if item, err := holder.Get(t.Context(), "a/leased"); err != nil || string(item.Value) != "new" {
			t.Errorf("the lease holder reads %q: %v", item.Value, err)
		}
		must(holder.GetAtomic(t.Context(), []string{"foo", "bar"}))
		if n, err := watcher.Count(t.Context(), client.Prefix("")); n != 2 || err != nil {
			t.Errorf("a scan finds %d of 2 keys: %v", n, err)
		}
	})
}

func TestEK7_KeepAlivesGoOnlyWhereTheKeysAre(t *testing.T) {
	for _, nodes := range []int{2, 5} {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: nodes, Shards: 1, ReplicationFactor: 1})
			var called sync.Map
			owner := newLeaseUser(t, c, client.WithDialOptions(grpc.WithUnaryInterceptor(
				func(ctx context.Context, method string, in, out any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
					called.Store(strings.TrimPrefix(conn.Target(), "passthrough:///"), true)
					return invoke(ctx, method, in, out, conn, opts...)
				})))
			if _, err := owner.Register(t.Context(), "k", nil, client.MinEphemeralTTL, client.WithoutRestore()); err != nil {
				t.Fatal(err)
			}
			epoch := owner.Stats().MapEpoch
			with, without := c.Holders(2)
			if _, err := c.Move(t, 2, with[0], without[0]); err != nil {
				t.Fatal(err)
			}
			time.Sleep(client.MinEphemeralTTL)
			called.Clear()
			time.Sleep(5 * time.Second) // longer than a new leader waits
			for address := range called.Range {
				if address != without[0].Address() {
					t.Errorf("%d nodes: %s has no replica, but gets keep-alives", nodes, address)
				}
			}
			if owner.Stats().MapEpoch != epoch {
				t.Errorf("%d nodes: the client has received a map for a move", nodes)
			}
			if _, err := owner.Get(t.Context(), "k"); err != nil {
				t.Errorf("%d nodes: after the move: %v", nodes, err)
			}
		})
	}
}

func TestOnlyChangesOfTheMapRebuildIt(t *testing.T) {
	for _, writes := range []int{2, 20} {
		synctest.Test(t, func(t *testing.T) {
			var log nodetest.LogBuffer
			c := nodetest.Start(t, nodetest.Options{Nodes: 1, Shards: 1, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))})
			work := func() string {
				synctest.Wait()
				return fmt.Sprint(strings.Count(log.String(), "read the shard map"), " reads and ", strings.Count(log.String(), "new shard map"), " saves")
			}
			before := work()
			for i := range writes { // each stores a result, counts an event and stores the event
				_, err := nodetest.AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.RecordVerificationResponse, error) {
					return admin.RecordVerification(ctx, &adminv1.RecordVerificationRequest{Verifications: []*adminv1.Verification{{Shard: 2, Different: i%2 == 0}}})
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			if after := work(); after != before {
				t.Errorf("%d writes: %s before, and %s after", writes, before, after)
			}
			if _, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 2}); err != nil || work() == before {
				t.Errorf("a split has left it at %s: %v", before, err)
			}
		})
	}
}
