package placement

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

var losses = flag.Int("node.losses", 6, "how many nodes TestLostNodesAreReplaced loses")

// Nodes are lost for good, one after the other: another machine takes the place, or the same
// one with an empty disk. Each time every shard gets its copies again by itself, and in the end
// every acknowledged write is there, though not one disk of the first is left but one.
func TestLostNodesAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards = 3
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: shards, Configure: func(_ int, cfg *config.Config) { cfg.RepairAfter, cfg.Balance = 20*time.Second, true }})
		client := c.Client(t, 0)
		var written atomic.Int64
		stop, stopped := make(chan struct{}), make(chan struct{})
		end := sync.OnceFunc(func() { close(stop); <-stopped })
		defer end()
		go func() {
			defer close(stopped)
			for {
				select {
				case <-stop:
					return
				case <-time.After(200 * time.Millisecond):
					client.MustPut(fmt.Sprint("k", written.Load()), "v")
					written.Add(1)
				}
			}
		}()
		random := nodetest.Rand(7)
		for i := range *losses {
			var up []*nodetest.Server
			for _, s := range c.Servers[1:] {
				if s.Up() {
					up = append(up, s)
				}
			}
			lost := up[random.IntN(len(up))]
			id := lost.Node().Self().ID
			lost.Crash(random.IntN(101), random)
			s := lost
			if i%6 == 5 {
				s.Wipe()
			} else {
				s = c.Add()
			}
			s.Configure(func(cfg *config.Config) { cfg.Join = []string{c.Servers[0].Address()} })
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
			nodetest.Await(t, fmt.Sprintf("loss %d, of %s: the others go on without it", i, lost.Name), func() bool {
				_, member := c.Servers[0].Node().Map().Node(id)
				return !member
			})
			awaitEven(t, c, shards)
		}
		end()
		for k := range written.Load() {
			client.WantValue(fmt.Sprint("k", k), "v")
		}
		for _, rec := range c.Servers[0].Node().Map().Records() {
			for _, r := range rec.Replicas {
				if r.Role != shardmap.Voter {
					t.Errorf("shard %d: %v", rec.Shard, rec.Replicas)
				}
			}
		}
		t.Logf("%d nodes were lost; %d writes are there", *losses, written.Load())
	})
}

// A node that was given up and comes back at once is left alone by the leaders that it had.
func TestNobodyCallsAReplacedNode(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	for _, pause := range []time.Duration{0, 12 * time.Second} {
		t.Run(pause.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log nodetest.LogBuffer
				c := nodetest.Start(t, nodetest.Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), Nodes: 4, Shards: 3})
				dead := c.Servers[3]
				if dead == c.Leader(shardmap.SystemShard) {
					dead = c.Servers[2]
				}
				id := dead.Node().Self().ID
				dead.Crash(100, nodetest.Rand(1))
				if _, err := nodetest.AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.DrainNodeResponse, error) {
					return admin.DrainNode(ctx, &adminv1.DrainNodeRequest{Node: string(id)})
				}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(pause)
				if pause >= 12*time.Second {
					if _, err := nodetest.AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.RemoveNodeResponse, error) {
						return admin.RemoveNode(ctx, &adminv1.RemoveNodeRequest{Node: string(id)})
					}); err != nil {
						t.Error(err)
					}
				}
				if err := dead.Start(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(3 * time.Minute)
				before := len(log.String())
				time.Sleep(time.Minute)
				if said := log.String()[before:]; strings.Contains(said, "heartbeat") {
					t.Errorf("minutes later:\n%s", said)
				}
			})
		})
	}
}
