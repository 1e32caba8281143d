package userlimits

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/tests/respclient"
)

var large = strings.Repeat("x", 100<<10)

func TestUL4_RateLimitsApplyToOpenConnections(t *testing.T) {
	onEveryPort(t, func(t *testing.T, c *cluster, connect func(*cluster) session) {
		do := connect(c)
		c.must(do("k", "v"))
		c.limit(&adminv1.UserLimits{MaxRate: 10})
		admitted, refused := 0, 0
		for end := time.Now().Add(2 * time.Second); time.Now().Before(end) && admitted+refused < 300; {
			if err := do(fmt.Sprint("flood/", admitted+refused), "v"); err != nil {
				c.wantRefusal(err, "--max-rate")
				refused++
			} else {
				admitted++
			}
		}
		stored, err := c.client(nodetest.Root).Count(t.Context(), client.Prefix("flood/"))
		if c.must(err); admitted < 29 || admitted > 31 || int(stored) != admitted || refused > 160 {
			t.Errorf("in a tight loop, %d writes were admitted, %d stored and %d refused", admitted, stored, refused)
		}

		c.limit(&adminv1.UserLimits{MaxBandwidth: 10 << 10})
		for _, value := range []string{large, ""} { // in each direction
			c.must(do("k", value))
			time.Sleep(8 * time.Second)
			c.wantRefusal(do("k", "v"), "--max-bandwidth")
			time.Sleep(2 * time.Second)
		}
		c.must(do("k", large))
		c.limit(nil)
		c.must(do("k", large))
	})
}

func TestUL4_ConnectionsAreLimitedOnAllPortsTogether(t *testing.T) {
	onEveryPort(t, func(t *testing.T, c *cluster, connect func(*cluster) session) {
		c.limit(&adminv1.UserLimits{MaxConnections: 2})
		oldest, newest := c.redisSession(redisAddress), connect(c)
		c.must(newest("k", "v"))
		c.wantRefusal(connect(c)("k", "v"), "--max-connections")
		if u := c.usage()[0]; u.Connections != 2 || u.Refused["connections"] != 1 {
			t.Errorf("the usage is %v", u)
		}
		c.limit(&adminv1.UserLimits{MaxConnections: 1})
		if c.must(oldest("k", "v")); newest("k", "v") == nil {
			t.Error("the newest connection has outlived the lower limit")
		}
		c.limit(&adminv1.UserLimits{MaxConnections: 2})
		c.must(connect(c)("k", "v"))
	})
}

func TestASilentConnectionOverTheLimitIsClosed(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxConnections: 1})
		c.redisSession(redisAddress)
		conn := c.dial(c.Servers[0].Address())
		c.must(conn.SetDeadline(time.Now().Add(5 * time.Second)))
		_, err := io.Copy(io.Discard, conn)
		c.must(err)
	})
}

func TestMemoryIsLimitedOnAllPortsTogether(t *testing.T) {
	onEveryPort(t, func(t *testing.T, c *cluster, connect func(*cluster) session) {
		c.limit(&adminv1.UserLimits{MaxMemory: 4 << 20})
		do := connect(c)
		c.must(do("k", strings.Repeat("x", 1<<20)))
		c.byToken = false
		var holders []*respclient.Conn
		for range 2 { // open transactions hold memory
			conn := respclient.NewConn(c.dial(redisAddress))
			holders = append(holders, conn)
			_, err := conn.Do(t.Context(), "MULTI")
			for i := 0; i < 300 && err == nil; i++ {
				_, err = conn.Do(t.Context(), "SET", "k", large[:7<<10])
			}
			c.must(err)
		}
		c.wantRefusal(do("k", ""), "--max-memory")
		_, err := c.client(nodetest.Root).Get(t.Context(), "k")
		c.must(err)
		for _, conn := range holders {
			conn.Close()
		}
		synctest.Wait()
		if c.must(do("k", "")); c.usage()[0].MemoryBytes != 0 {
			t.Errorf("an idle user has %v", c.usage())
		}
	})
}

func TestScriptsUseTheMemoryOfTheirUser(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxMemory: 4 << 20})
		conn := respclient.NewConn(c.dial(redisAddress))
		want := func(script, text string) {
			t.Helper()
			replies, err := conn.Pipeline(t.Context(), []string{"EVAL", script, "1", "k"})
			if c.must(err); !strings.Contains(replies[0].Text, text) {
				t.Errorf("%s: got %v, want %q", script, replies[0], text)
			}
		}
		const garbage = "for i = 1, 60 do string.rep('x', 1e5) end "
		want(garbage+"return redis.call('SET', KEYS[1], string.rep('x', 1e5))", "OK")
		want("return redis.call('SET', KEYS[1], 'v')", "OK")
		synctest.Wait()
		if c.usage()[0].MemoryBytes != 0 {
			t.Errorf("an idle user has %v", c.usage())
		}

		// An open transaction holds most of the share.
		holder := respclient.NewConn(c.dial(redisAddress))
		_, err := holder.Do(t.Context(), "MULTI")
		for i := 0; i < 480 && err == nil; i++ {
			_, err = holder.Do(t.Context(), "SET", "k", large[:7<<10])
		}
		c.must(err)
		want(garbage, "--max-memory")
		want("return 'small'", "small")
	})
}

func TestUL1_AForwardedRequestCountsOnce(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 2, ReplicationFactor: 1}, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxRate: 20})
		for _, port := range []string{"unary", "http", "redis"} {
			do := ports[port](c)
			for i := range 20 {
				c.must(do(fmt.Sprint("key", i), "v"))
			}
			time.Sleep(time.Second)
		}
		if usage := c.usage(); len(usage) != 1 || usage[0].NodeName != "n1" || len(usage[0].Sources) != 3 || usage[0].RequestsPerSecond == 0 {
			t.Errorf("the usage is %v", usage)
		}
	})
}

func TestUL1_ARedisTransactionIsAdmittedOrRefusedAsAWhole(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxRate: 50})
		conn := respclient.NewConn(c.dial(redisAddress))
		commands := slices.Concat([][]string{{"MULTI"}}, slices.Repeat([][]string{{"INCR", "n"}}, 60), [][]string{{"EXEC"}})
		for _, want := range []string{"", "EXECABORT"} {
			replies, err := conn.Pipeline(t.Context(), commands...)
			if c.must(err); replies[0].Text != "OK" || replies[61].Code() != want {
				t.Errorf("MULTI returned %v and EXEC %v", replies[0], replies[61])
			}
		}
		if item, err := c.client(nodetest.Root).Get(t.Context(), "n"); string(item.Value) != "60" {
			t.Errorf("the counter is %s, %v", item.Value, err)
		}
	})
}

func TestTheDelaysOfAPipelineDoNotAddUp(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxRate: 10})
		replies, err := respclient.NewConn(c.dial(redisAddress)).Pipeline(t.Context(), slices.Repeat([][]string{{"INCR", "n"}}, 150)...)
		c.must(err)
		applied := len(slices.DeleteFunc(replies, func(r respclient.Reply) bool { return r.Code() == "TRYAGAIN" }))
		item, err := c.client(nodetest.Root).Get(t.Context(), "n")
		if c.must(err); string(item.Value) != fmt.Sprint(applied) || applied > 20 { // waiting would have earned more
			t.Errorf("the counter is %s after %d increments", item.Value, applied)
		}
	})
}

func TestTheGoClientWaitsAsTold(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxConnections: 1, MaxBandwidth: 20 << 10})
		app := c.client("app")
		for range 2 {
			_, err := app.Put(t.Context(), "k", []byte(large))
			c.must(err)
		}
		_, err := c.client("app", client.WithTimeout(5*time.Second), client.WithUnreachableTimeout(time.Minute)).Get(t.Context(), "k")
		c.wantRefusal(err, "--max-connections")
		if refused := c.usage()[0].Refused; refused["bandwidth"] != 1 || refused["connections"] == 0 || refused["connections"] > 5 {
			t.Errorf("the refusals are %v", refused)
		}
	})
}

func TestUL3_KeepAlivesPassARateLimit(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxRate: 5, MaxBandwidth: 1 << 10})
		_, err := c.client("app").Register(t.Context(), "live/grpc", nil, 3*time.Second, client.WithoutRestore())
		do := c.http()
		c.must(errors.Join(err, do("PUT", "/v1/kv/live/http?owner=me&ttl=3s", "v"), do("PUT", "/v1/kv/debt", large)))
		for range 10 {
			time.Sleep(time.Second)
			c.must(do("POST", "/v1/owners/me?expect=1", ""))
		}
		if n, err := c.client(nodetest.Root).Count(t.Context(), client.Prefix("live/")); n != 2 {
			t.Errorf("%d ephemeral keys are left, %v", n, err)
		}
	})
}

func TestUL3_ALimitedLeaseHolderDelaysNoWriter(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		root, app := c.client(nodetest.Root), c.client("app", client.WithCache(1<<20), client.WithLeases("leased/"))
		_, err := root.Put(t.Context(), "leased/k", nil)
		read := func() { c.must(err); _, err = app.Get(t.Context(), "leased/k") }
		for range 10 {
			read()
			time.Sleep(100 * time.Millisecond)
		}
		c.limit(&adminv1.UserLimits{MaxRate: 1})
		var flood sync.WaitGroup
		defer flood.Wait()
		flood.Go(func() { _, _ = app.GetMany(t.Context(), slices.Repeat([]string{"other"}, 500)) })
		synctest.Wait()
		read() // only the cache can answer now
		c.must(err)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, err = root.Put(ctx, "leased/k", nil)
		c.must(err)
	})
}

func TestADelayedRefusalArrivesBeforeTheDeadline(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxRate: 1})
		_, err := c.client("app", client.WithTimeout(200*time.Millisecond)).PutMany(t.Context(), slices.Repeat([]client.KV{{Key: "k"}}, 500))
		if c.wantRefusal(err, "--max-rate"); errors.Is(err, client.ErrInDoubt) {
			t.Error(err)
		}
	})
}

func TestWatchesAreLimitedOnAllPortsTogether(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		c.limit(&adminv1.UserLimits{MaxWatches: 2})
		c.must(c.http()("GET", "/v1/watch?prefix=a", ""))
		app := c.client("app")
		for _, err := range app.Watch(t.Context(), client.Prefix("a"), client.WithProgress()) {
			c.must(err)
			c.wantRefusal(c.http()("GET", "/v1/watch?prefix=a", ""), "--max-watches")
			for changes := range app.Watch(t.Context(), client.Prefix("b"), client.WithStalls(), client.WithProgress()) {
				c.wantRefusal(changes.Err, "--max-watches")
				break
			}
			break
		}
		if u := c.usage()[0]; u.Watches != 1 {
			t.Errorf("the usage is %v", u)
		}
	})
}

func TestScansAndWatchesAreSlowedAndLoseNothing(t *testing.T) {
	withNode(t, func(t *testing.T, c *cluster) {
		const keys = 30
		c.limit(&adminv1.UserLimits{MaxBandwidth: 256 << 10})
		root, app := c.client(nodetest.Root), c.client("app")
		seen, began := 0, time.Now()
		check := func(what string) {
			if took := time.Since(began); seen != keys || took < 5*time.Second { // in virtual time
				t.Errorf("the %s delivered %d keys in %v", what, seen, took)
			}
			seen, began = 0, time.Now()
		}
		fill := sync.OnceFunc(func() {
			for i := range keys {
				_, err := root.Put(t.Context(), fmt.Sprint("k", i), []byte(large))
				c.must(err)
			}
		})
		for changes, err := range app.Watch(t.Context(), client.Prefix("k"), client.WithProgress()) {
			c.must(err)
			fill()
			if seen += len(changes.Events); seen >= keys {
				break
			}
		}
		check("watch")
		for _, err := range app.Scan(t.Context(), client.Prefix("k")) {
			c.must(err)
			seen++
		}
		check("scan")
	})
}

func TestUL5_OperatorsReachAFullNode(t *testing.T) {
	withCluster(t, nodetest.Options{Nodes: 1, OpenFiles: 512}, func(t *testing.T, c *cluster) {
		var err error
		for range 100 {
			err = c.unarySession()("k", "v")
		}
		c.wantRefusal(err, "limit of 48 gRPC client connections")
		_, err = c.client("app").Get(t.Context(), "k")
		c.wantRefusal(err, "limit of 48 gRPC client connections")
		for range 20 { // an application that runs as root, and connections that never say whose they are
			_, _ = kvv1.NewKVClient(c.ConnAs(nodetest.Root, 0)).Get(t.Context(), &kvv1.GetRequest{Key: []byte("k")})
			c.ConnAs("", 0).Connect()
			synctest.Wait()
		}
		for user, byToken := range map[string]bool{nodetest.Root: false, "ops": true} {
			c.byToken = byToken
			ctx, conn := c.grpc(user)
			_, err := adminv1.NewAdminClient(conn).ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
			c.must(err)
		}
		c.limit(&adminv1.UserLimits{MaxConnections: 10})
		c.limit(nil)
		c.must(c.unarySession()("k", "v"))
	})
}

func TestADisabledUserIsStillSlowedDown(t *testing.T) {
	onEveryPort(t, func(t *testing.T, c *cluster, connect func(*cluster) session) {
		do := connect(c)
		c.must(do("k", "v"))
		c.Access.Users[0].Disabled = true
		c.limit(&adminv1.UserLimits{MaxRate: 10})
		for tries, end := 0, time.Now().Add(time.Second/2); time.Now().Before(end); tries++ {
			if err := do("k", ""); err == nil || errors.Is(err, kverr.OutcomeUnknown) || tries > 150 {
				t.Fatalf("attempt %d: %v", tries, err)
			}
		}
	})
}
