package userlimits

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client/lock"
	"github.com/ringfort/ringfort/client/readthrough"
)

func TestUL3_ABurstDoesNotCostAUserItsLocks(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		app := c.client("app")
		lease, err := lock.Lock(t.Context(), app, "leader", lock.WithTTL(3*time.Second))
		c.must(err)
		c.limit(&adminv1.UserLimits{MaxRate: 5})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		var burst sync.WaitGroup
		for i := range 300 {
			burst.Go(func() {
				for ctx.Err() == nil {
					_, _ = app.Put(ctx, fmt.Sprint(i), nil) // most are refused
					time.Sleep(time.Millisecond)
				}
			})
		}
		burst.Wait()
		c.must(lease.Err())
		c.limit(nil)
		c.must(lease.Unlock(t.Context()))
	})
}

func TestUL3_ARateLimitDoesNotCostACacheItsClaims(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		app := c.client("app")
		cache, err := readthrough.New(app, readthrough.Config[string]{
			Prefix: "p/", TTL: time.Minute,
			Load: func(ctx context.Context, _ string) (string, error) {
				c.limit(&adminv1.UserLimits{MaxBandwidth: 1 << 10})
				defer c.limit(nil)
				_, err := app.Put(ctx, "debt", []byte(large))
				time.Sleep(3 * time.Second)
				return "v", err
			},
		})
		c.must(err)
		defer cache.Close()
		if _, err := cache.Get(t.Context(), "k"); err != nil || cache.Stats().Discarded > 0 {
			t.Errorf("%v, %+v", err, cache.Stats())
		}
	})
}

func TestUL3_OnlyRenewalsPassARateLimit(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxBandwidth: 1 << 10})
		do := c.http()
		c.must(do("PUT", "/v1/kv/k", "small"))
		c.must(do("PUT", "/v1/kv/debt", large))
		c.must(do("PATCH", "/v1/kv/k?ttl=1m", ""))

		replies := c.pipeline([][]string{{"PEXPIRE", "k", "60000"}, {"MULTI"}, {"EXPIRE", "k", "60"}, {"SET", "k", "v"}, {"EXEC"}})
		if replies[0].Code() == "TRYAGAIN" || replies[4].Code() != "EXECABORT" {
			t.Errorf("the replies are %v", replies)
		}

		ctx, conn := c.grpc("app")
		kv, key := kvv1.NewKVClient(conn), []byte("k")
		_, err := kv.Expire(ctx, &kvv1.ExpireRequest{Key: key, Expiry: kvv1.Expiry_EXPIRY_AFTER, TtlUs: 60e6})
		c.must(err)
		guarded := func(value string, then, otherwise []*kvv1.Leaf) error {
			guard := &kvv1.Compare{Kind: kvv1.CompareKind_COMPARE_KIND_VALUE_EQUAL, Key: key, Value: []byte(value)}
			_, err := kv.Txn(ctx, &kvv1.TxnRequest{Txn: &kvv1.Txn{Compares: []*kvv1.Compare{guard}, Then: then, Otherwise: otherwise}})
			return wire.ErrorFromStatus(err, wire.Unsent)
		}
		renew := []*kvv1.Leaf{{Kind: kvv1.OperationKind_OPERATION_KIND_EXPIRE, Key: key, Expiry: kvv1.Expiry_EXPIRY_AFTER, TtlUs: 60e6}}
		put := []*kvv1.Leaf{{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: key}}
		c.must(guarded("v", renew, nil))
		for _, err := range []error{guarded("v", put, nil), guarded("v", renew, put), guarded("v", append(renew, put...), nil), guarded(large, renew, nil)} {
			c.wantRefusal(err, "--max-bandwidth")
		}
	})
}
