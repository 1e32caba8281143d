package lifecycle

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/credentials/insecure"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// writeTimeout allows for a leadership transfer, and is far less than a snapshot takes.
	writeTimeout = 3 * time.Second
	// entryDelay is how long entries travel. It limits the write rate, which virtual time does not.
	entryDelay = 40 * time.Millisecond
)

// startSlowCluster starts a cluster that needs a slow snapshot after a few seconds of writes.
func startSlowCluster(t *testing.T) *nodetest.Cluster {
	return nodetest.Start(t, nodetest.Options{
		Logger: nodetest.Logger(), Shards: 1,
		Configure: func(i int, cfg *config.Config) {
			nodetest.WithAdmin(i, cfg)
			cfg.ElectionTimeout, cfg.FlushInterval = 500*time.Millisecond, time.Second
			cfg.LogBytesPerShard, cfg.SnapshotRate = 16<<10, 128<<10
		},
		Intercept: func(int) transport.Intercept {
			return func(_ shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
				if len(m.GetAppend().GetEntries()) == 0 {
					send(m)
					return
				}
				time.AfterFunc(entryDelay, func() { send(m) })
			}
		},
	})
}

// saturate loads a megabyte, and then has writers send each put as soon as the last has returned.
// Every put must succeed.
func saturate(t *testing.T, c *nodetest.Cluster) (end func()) {
	kv, err := client.Open(t.Context(), "kv://n1.test:7401,n2.test:7401,n3.test:7401",
		client.WithDialer(c.Dial), client.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, 128<<10)
	for i := range 8 {
		_, _ = random.Read(value) // it never fails
		if _, err := kv.Put(t.Context(), fmt.Sprint("bulk", i), value); err != nil {
			t.Fatal(err)
		}
	}
	var stop atomic.Bool
	var writers sync.WaitGroup
	for w := range 4 {
		writers.Go(func() {
			for !stop.Load() {
				ctx, cancel := context.WithTimeout(t.Context(), writeTimeout)
				_, err := kv.Put(ctx, fmt.Sprint("w", w), value[:200])
				cancel()
				if err != nil {
					t.Errorf("a write failed: %v", err)
					return
				}
			}
		})
	}
	return func() {
		stop.Store(true)
		writers.Wait()
		if err := kv.Close(); err != nil {
			t.Error(err)
		}
	}
}

// Each documented check must hold back the next restart until it is safe, pass eventually, and then
// keep passing under the same load.
func TestARollingRestartUnderLoadFailsNoWrite(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	status := func(t *testing.T, c *nodetest.Cluster, restarted int) bool {
		conn := c.Conn(restarted)
		defer conn.Close()
		answer, err := adminv1.NewAdminClient(conn).ClusterStatus(t.Context(), &adminv1.ClusterStatusRequest{})
		return err == nil && health.Diagnose(answer, time.Now()).Healthy
	}
	for name, check := range map[string]func(*testing.T, *nodetest.Cluster, int) bool{
		"status": status,
		"shards": func(t *testing.T, c *nodetest.Cluster, restarted int) bool {
			code, _ := c.HTTPGet(t, restarted, "/shards")
			return code == 200
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startSlowCluster(t)
				defer saturate(t, c)()
				for i, s := range c.Servers {
					if err := s.Stop(); err != nil {
						t.Fatal(err)
					}
					time.Sleep(6 * time.Second) // the others truncate their logs
					nodetest.StartNodes(t, s)
					began := time.Now()
					for !check(t, c, i) {
						if time.Sleep(250 * time.Millisecond); time.Since(began) > time.Minute {
							t.Fatalf("the check still fails a minute after the restart of %s", s.Name)
						}
					}
					if took := time.Since(began); took < 2*writeTimeout {
						t.Errorf("the check passed %s after the restart of %s, before a snapshot could arrive", took, s.Name)
					}
				}
				for range 24 {
					time.Sleep(500 * time.Millisecond)
					for i, s := range c.Servers {
						if !check(t, c, i) {
							t.Fatalf("the check fails again at %s", s.Name)
						}
					}
				}
			})
		})
	}
}

// A node that has lost its disk is not done when its first replica arrives.
func TestANodeThatLostItsDiskIsNotDoneWhileItIsRefilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSlowCluster(t)
		saturate(t, c)()
		wiped := c.Servers[2]
		lost := wiped.Node().Self().ID
		wiped.Crash(0, nil)
		wiped.Wipe()
		wiped.Configure(nodetest.WithSeeds(c.Servers[0]))
		nodetest.StartNodes(t, wiped)
		for _, shard := range []shardmap.ShardID{shardmap.SystemShard, 2} {
			if code, body := c.HTTPGet(t, 2, "/shards"); code != 503 {
				t.Fatalf("/shards says %d before shard %d is rebuilt: %s", code, shard, body)
			}
			request := &adminv1.MoveReplicaRequest{Shard: uint64(shard), FromNode: string(lost), ToNode: string(wiped.Node().Self().ID)}
			nodetest.Await(t, "the replica is moved", func() bool {
				_, err := nodetest.AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.MoveReplicaResponse, error) {
					return admin.MoveReplica(ctx, request)
				})
				return err == nil
			})
			time.Sleep(time.Second)
		}
		nodetest.Await(t, "the node is done", func() bool { code, _ := c.HTTPGet(t, 2, "/shards"); return code == 200 })
	})
}

// A transfer pauses writes while it waits for its target, so it must not begin while the target
// waits for a snapshot.
func TestATransferToAReplicaThatNeedsASnapshotPausesNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startSlowCluster(t)
		defer saturate(t, c)()
		behind := c.Servers[(c.Leader(2).Index+1)%3]
		behind.Crash(0, nil)
		time.Sleep(6 * time.Second)
		nodetest.StartNodes(t, behind)
		nodetest.Await(t, "the snapshot is on its way", func() bool { return behind.Node().Store().Snapshots().SnapshotsReceiving > 0 })
		if series, _ := c.Scrape(t, behind.Index); series[`ringfort_shard_caught_up{shard="2"}`] != 0 {
			t.Error("the metric says that the replica has caught up")
		}

		leader, _ := c.Leader(2).Node().Store().Group(2)
		before, began := leader.Status().Commit, time.Now()
		err := leader.TransferLeadership(t.Context(), behind.Node().Self().ID)
		if err == nil || !strings.Contains(err.Error(), "needs a snapshot") {
			t.Errorf("the transfer ended with: %v", err)
		}
		if committed, want := leader.Status().Commit-before, uint64(time.Since(began)/entryDelay/2); committed < want {
			t.Errorf("%d entries were committed during the attempt, want at least %d", committed, want)
		}
		nodetest.Await(t, "the metric says that it has caught up", func() bool {
			time.Sleep(time.Second)
			series, _ := c.Scrape(t, behind.Index)
			return series[`ringfort_shard_caught_up{shard="2"}`] == 1
		})
	})
}
