package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// Idle keys add no log entries. They survive a failover, a split, a merge and a minute without quorum,
// and go within the TTL plus a second when their client is killed.
func TestEphemeralKeysOfManyClients(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	const clients, ttl = 20, 10 * time.Second
	inBubble(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{})
		var all owners
		var killed atomic.Bool
		open := func(dial func(context.Context, string) (net.Conn, error)) *client.Client {
			cl, err := client.Open(t.Context(), c.Servers[0].Address(), client.WithDialer(dial), client.WithClock(clock.NewVirtual()))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = cl.Close() })
			return cl
		}
		after := func(what string, err error) {
			t.Helper()
			time.Sleep(ttl + time.Second)
			if err = errors.Join(err, all.check()); err != nil {
				t.Fatalf("after %s: %v", what, err)
			}
		}
		var err error
		for range clients {
			err = errors.Join(err, all.register(open(c.Dial), ttl))
		}
		after("the registration", err)
		before := logLengths(c)
		if after("a quiet time", nil); !slices.Equal(logLengths(c), before) {
			t.Errorf("the logs grew from %v to %v while nothing changed", before, logLengths(c))
		}

		rng := rand.New(rand.NewPCG(*firstSeed, 0))
		for _, s := range c.Servers {
			s.Crash(0, rng)
			after("a failover", nil)
			after("a restart", s.Start())
		}
		_, err = controller(t, c).SplitShard(t.Context(), &adminv1.SplitShardRequest{Shard: 2})
		after("a split", err)
		_, err = controller(t, c).MergeShard(t.Context(), &adminv1.MergeShardRequest{Shard: 2})
		after("a merge", err)
		c.Servers[0].Crash(0, rng)
		c.Servers[1].Crash(0, rng)
		time.Sleep(time.Minute)
		after("a minute without quorum", errors.Join(c.Servers[0].Start(), c.Servers[1].Start()))

		mortal := open(func(ctx context.Context, address string) (net.Conn, error) {
			conn, err := c.Dial(ctx, address)
			return silencedConn{conn, &killed}, err
		})
		for i := range keysPerOwner {
			if _, err := mortal.Register(t.Context(), fmt.Sprint(ephemeralPrefix, "mortal/", i), nil, ttl); err != nil {
				t.Fatal(err)
			}
		}
		killed.Store(true)
		after("a client was killed", nil)
	})
}

// silencedConn drops what is written to it once its client has been killed.
type silencedConn struct {
	net.Conn
	killed *atomic.Bool
}

func (c silencedConn) Write(p []byte) (int, error) {
	if c.killed.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

func logLengths(c *nodetest.Cluster) (lengths []uint64) {
	for _, g := range c.Servers[0].Node().Store().Groups() {
		if g.Shard() != shardmap.SystemShard {
			lengths = append(lengths, g.Status().LastIndex)
		}
	}
	return lengths
}

// controller connects to the leader of the system shard.
func controller(t *testing.T, c *nodetest.Cluster) adminv1.AdminClient {
	for _, s := range c.Servers {
		if g, ok := s.Node().Store().Group(shardmap.SystemShard); ok && g.Status().Ready {
			conn := c.Conn(s.Index)
			t.Cleanup(func() { _ = conn.Close() })
			return adminv1.NewAdminClient(conn)
		}
	}
	t.Fatal("the system shard has no leader")
	return nil
}
