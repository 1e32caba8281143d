package placement

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestLeadersLeaveABrokenLinkUntilItIsRepaired(t *testing.T) {
	const shards = 6
	// Each fault returns the nodes that must lead nothing.
	for name, fault := range map[string]func(c *nodetest.Cluster, controller, a, b int) []int{
		"between other nodes": func(c *nodetest.Cluster, _, a, b int) []int {
			c.Network.CutBoth(a, b)
			return []int{a, b}
		},
		"at the controller": func(c *nodetest.Cluster, controller, a, _ int) []int {
			c.Network.CutBoth(controller, a)
			return []int{controller, a}
		},
		"one-way": func(c *nodetest.Cluster, _, a, _ int) []int {
			c.Network.Refuse(a, &net.OpError{Op: "dial", Err: syscall.EHOSTUNREACH})
			c.Network.Reset(a)
			return []int{a}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: shards, Configure: nodetest.WithPlacement})
				user, controller := openClient(t, c), c.Leader(shardmap.SystemShard).Index
				ends := fault(c, controller, (controller+1)%3, (controller+2)%3)
				time.Sleep(45 * time.Second)
				for i := range 40 { // longer than rebalancing waits
					_, leaders := loads(c, shards)
					for _, end := range ends {
						if leaders == nil || leaders[end] > 0 {
							t.Fatalf("after %d s, the nodes lead %v shards, and the link of %v is broken", 45+i, leaders, ends)
						}
					}
					ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
					_, err := user.Txn().Then(client.OpPut(fmt.Sprint("from", i), nil), client.OpPut(fmt.Sprint("to", i), nil)).Commit(ctx, client.CrossSlot())
					if cancel(); err != nil {
						t.Fatalf("transaction %d: %v", i, err)
					}
					time.Sleep(time.Second)
				}
				nodetest.EachLink(c.Servers, c.Servers, c.Network.Heal)
				c.Network.Refuse(ends[0], nil)
				awaitEven(t, c, shards)
			})
		})
	}
}

// Another program can make these calls without any check of its own.
func TestVW2_ANodeAsksItsPeersBeforeItGivesOthersUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 1})
		with, without := c.Holders(shardmap.SystemShard)
		alone, majority := with[0], with[1:]
		nodetest.EachLink(with[:1], majority, c.Network.CutBoth) // only the fourth node reaches both sides
		time.Sleep(20 * time.Second)
		conn := c.Conn(alone.Index)
		defer conn.Close()
		admin, ctx, lost := adminv1.NewAdminClient(conn), t.Context(), string(majority[0].Node().Self().ID)
		refused := func(_ any, err error) {
			t.Helper()
			if err = wire.ErrorFromStatus(err, wire.Unsent); !errors.Is(err, kverr.Conflict) || !strings.Contains(err.Error(), "running, although "+alone.Name) {
				t.Errorf("with %s as a witness: %v", without[0].Name, err)
			}
		}
		refused(admin.RecoverShard(ctx, &adminv1.RecoverShardRequest{Shard: 1}))
		refused(admin.RecreateShard(ctx, &adminv1.RecreateShardRequest{Shard: 1, DiscardReplicas: true}))
		refused(admin.RebuildReplica(ctx, &adminv1.RebuildReplicaRequest{Shard: 1, Node: lost, Replica: 1}))
		refused(admin.RemoveNode(ctx, &adminv1.RemoveNodeRequest{Node: lost}))
		refused(admin.FinishUpgrade(ctx, &adminv1.FinishUpgradeRequest{Without: []string{lost}}))
	})
}

// openClient returns a Go client that knows all nodes.
func openClient(t *testing.T, c *nodetest.Cluster) *client.Client {
	t.Helper()
	var addresses []string
	for _, s := range c.Servers {
		addresses = append(addresses, s.Address())
	}
	kv, err := client.Open(t.Context(), "kv://"+strings.Join(addresses, ","), client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = kv.Close() })
	return kv
}
