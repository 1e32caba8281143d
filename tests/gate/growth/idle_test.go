package growth

import (
	"context"
	"flag"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

var (
	idleNodes  = flag.Int("growth.idle", 4, "nodes of the cluster whose replicas move past an idle client")
	idleShards = flag.Int("growth.idle-shards", 0, "a second shard count for that cluster, besides the default")
)

const maxBytesPerMove = 2000

func TestAnIdleClientReceivesLittlePerMove(t *testing.T) {
	for _, shards := range slices.Compact([]int{0, *idleShards}) {
		t.Run(fmt.Sprint("shards=", shards), func(t *testing.T) {
			// Without balancing and merges, only the moves of the test change the map.
			configure := func(cfg *config.Config) { cfg.Balance, cfg.SplitBytes = false, 0 }
			withCluster(t, *idleNodes, shards, configure, (*cluster).moveWhileClientIsIdle)
		})
	}
}

// moveWhileClientIsIdle moves a leader and a follower, and counts all bytes on a client's connections.
func (c *cluster) moveWhileClientIsIdle() {
	var received atomic.Int64
	kv := c.client(client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := c.Dial(ctx, address)
		if err != nil {
			return nil, err
		}
		return countingConn{conn, &received}, nil
	}))
	c.fill(kv, 1)
	for i, role := range []string{"leader", "follower"} {
		// The worst case is a client that has just used every shard, and so is connected to every leader.
		c.verify(kv, slotKeys(), 1)
		time.Sleep(time.Second)
		before, connections := received.Load(), kv.Stats().Connections
		rec, _ := c.shardMap().Lookup(shardmap.Slot(i * shardmap.Slots / 2))
		c.moveReplica(rec, role == "leader")
		time.Sleep(3 * time.Second) // every node learns of the move
		got := received.Load() - before
		c.t.Logf("%d nodes, %d shards: moving a %s sent %d bytes to a client with %d connections", len(c.Servers), c.shards(), role, got, connections)
		if got >= maxBytesPerMove {
			c.t.Errorf("an idle client received %d bytes for one move, want less than %d", got, maxBytesPerMove)
		}
	}
	c.verify(kv, slotKeys(), 1)
}

// moveReplica moves a shard's leader, or one of its followers, to a node without a replica.
func (c *cluster) moveReplica(rec shardmap.Record, leader bool) {
	var from, to *nodetest.Server
	for _, s := range c.Running() {
		if _, on := rec.On(s.Node().Self().ID); !on {
			to = s
		} else if (s == c.Leader(rec.Shard)) == leader {
			from = s
		}
	}
	ctx := c.within(time.Minute)
	c.must(c.AskController(ctx, func(admin adminv1.AdminClient) error {
		_, err := admin.MoveReplica(ctx, &adminv1.MoveReplicaRequest{
			Shard: uint64(rec.Shard), FromNode: string(from.Node().Self().ID), ToNode: string(to.Node().Self().ID),
		})
		return err
	}))
}

type countingConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received.Add(int64(n))
	return n, err
}
