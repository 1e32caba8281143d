package lifecycle

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/cluster/health"
	"github.com/ringfort/ringfort/node"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

// diskCluster is a cluster with kvnode's default timeouts, and a client of it.
type diskCluster struct {
	*nodetest.Cluster
	t  *testing.T
	kv *client.Client
}

// diskKeys are enough keys to have some in every shard.
const diskKeys = 12

func withDiskCluster(t *testing.T, o nodetest.Options, test func(*testing.T, *diskCluster)) {
	synctest.Test(t, func(t *testing.T) {
		o.Shards, o.Logger = 3, nodetest.Logger()
		configure := o.Configure
		o.Configure = func(i int, c *config.Config) {
			c.ElectionTimeout = 500 * time.Millisecond
			if configure != nil {
				configure(i, c)
			}
		}
		c := &diskCluster{Cluster: nodetest.Start(t, o), t: t}
		var err error
		if c.kv, err = client.Open(t.Context(), "kv://"+c.Servers[0].Address(), client.WithDialer(c.Dial)); err != nil {
			t.Fatal(err)
		}
		defer c.kv.Close()
		c.writeAll("first", 5*time.Second)
		test(t, c)
	})
}

// forAllKeys calls do for all keys at once, and ends the test if a call fails or exceeds limit.
func (c *diskCluster) forAllKeys(limit time.Duration, do func(ctx context.Context, key string) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), limit)
	defer cancel()
	var calls sync.WaitGroup
	errs := make([]error, diskKeys)
	for i := range errs {
		calls.Go(func() { errs[i] = do(ctx, fmt.Sprint("key", i)) })
	}
	calls.Wait()
	for i, err := range errs {
		if err != nil {
			c.t.Fatalf("key%d: %v", i, err)
		}
	}
}

func (c *diskCluster) writeAll(value string, limit time.Duration) {
	c.t.Helper()
	c.forAllKeys(limit, func(ctx context.Context, key string) error {
		_, err := c.kv.Put(ctx, key, []byte(value))
		return err
	})
}

func (c *diskCluster) readAll(want string) {
	c.t.Helper()
	c.forAllKeys(time.Second, func(ctx context.Context, key string) error {
		item, err := c.kv.Get(ctx, key)
		if err == nil && string(item.Value) != want {
			err = fmt.Errorf("read %q; want %q", item.Value, want)
		}
		return err
	})
}

// load keeps writing other keys until stop is called. The writes may fail.
func (c *diskCluster) load() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var writers sync.WaitGroup
	for i := range diskKeys {
		writers.Go(func() {
			for ctx.Err() == nil {
				_, _ = c.kv.Put(ctx, fmt.Sprint("load", i), nil)
				time.Sleep(time.Duration(200+17*i) * time.Millisecond)
			}
		})
	}
	return func() {
		cancel()
		writers.Wait()
	}
}

// terms returns the highest term of each shard.
func (c *diskCluster) terms() map[shardmap.ShardID]uint64 {
	terms := make(map[shardmap.ShardID]uint64)
	for _, s := range c.Servers {
		if s.Up() {
			for _, g := range s.Node().Store().Groups() {
				terms[g.Shard()] = max(terms[g.Shard()], g.Status().Term)
			}
		}
	}
	return terms
}

// leader returns a node that leads a data shard.
func (c *diskCluster) leader() *nodetest.Server {
	c.t.Helper()
	for _, s := range c.Servers {
		for _, g := range s.Node().Store().Groups() {
			if g.Shard() != shardmap.SystemShard && g.Status().Ready {
				return s
			}
		}
	}
	c.t.Fatal("no data shard has a leader")
	return nil
}

func (c *diskCluster) awaitLeaders(limit time.Duration) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), limit)
	defer cancel()
	start := time.Now()
	if err := c.AwaitLeaders(ctx); err != nil {
		c.t.Fatalf("after %v: %v", limit, err)
	}
	c.t.Logf("all shards had leaders after %v", time.Since(start))
}

func (c *diskCluster) wantNoExit() {
	c.t.Helper()
	for _, s := range c.Servers {
		if err := s.Fatal(); err != nil {
			c.t.Fatalf("%s exited: %v", s.Name, err)
		}
	}
}

// wantExit expects a node to exit for its hung disk between two times from now.
func (c *diskCluster) wantExit(s *nodetest.Server, earliest, latest time.Duration) {
	c.t.Helper()
	time.Sleep(earliest)
	c.wantNoExit()
	time.Sleep(latest - earliest)
	if err := s.Fatal(); !node.HungDisk(err) {
		c.t.Fatalf("%s has not exited for its hung disk after %v: %v", s.Name, latest, err)
	}
}

// problems returns the errors in the status, as a node that runs reports it.
func (c *diskCluster) problems(code health.Code) []health.Problem {
	c.t.Helper()
	conn := c.Conn(slices.IndexFunc(c.Servers, (*nodetest.Server).Up))
	defer conn.Close()
	answer, err := adminv1.NewAdminClient(conn).ClusterStatus(c.t.Context(), &adminv1.ClusterStatusRequest{})
	if err != nil {
		c.t.Fatal(err)
	}
	return slices.DeleteFunc(health.Diagnose(answer, time.Now()).Problems, func(p health.Problem) bool { return p.Code != code })
}

func (c *diskCluster) freeze() {
	for _, s := range c.Servers {
		s.HangLog()
	}
}

func TestD3_AllDisksFreezeForAMinuteAndStaySlow(t *testing.T) {
	for _, loaded := range []bool{false, true} {
		t.Run(fmt.Sprint("loaded=", loaded), func(t *testing.T) {
			withDiskCluster(t, nodetest.Options{}, func(t *testing.T, c *diskCluster) {
				if loaded {
					defer c.load()()
				}
				time.Sleep(time.Second)
				before := c.terms()
				c.freeze()
				time.Sleep(time.Minute)
				c.wantNoExit()
				c.readAll("first")
				if stalled := c.problems(health.DiskStalled); len(stalled) != 3 || !strings.Contains(stalled[0].Hint, "keeps running") {
					t.Errorf("the status during the freeze: %+v", stalled)
				}

				for _, s := range c.Servers {
					s.SlowLog(300 * time.Millisecond)
					s.Unhang()
					time.Sleep(400 * time.Millisecond)
				}
				c.writeAll("thawed", 5*time.Second)
				time.Sleep(16 * time.Second)
				if after := c.terms(); !maps.Equal(before, after) {
					t.Errorf("the freeze caused elections: terms %v, then %v", before, after)
				}
				for _, s := range c.Servers {
					if d := s.Node().Store().Disk(); d.LogStalled || d.MutedReplicas > 0 {
						t.Errorf("%s is still stalled: %+v", s.Name, d)
					}
				}

				c.leader().Crash(0, nil)
				c.awaitLeaders(20 * time.Second)
				c.writeAll("elected", 5*time.Second)
				c.readAll("elected")
				c.wantNoExit()
			})
		})
	}
}

// The last disk of a shared freeze gets the whole exit timeout, counted from the thaw of the others.
func TestD3_ADiskThatThawsLastGetsTheWholeTimeout(t *testing.T) {
	withDiskCluster(t, nodetest.Options{}, func(t *testing.T, c *diskCluster) {
		last := c.leader()
		c.freeze()
		time.Sleep(20 * time.Second)
		for _, s := range c.Servers {
			if s != last {
				s.Unhang()
			}
		}
		thawed := time.Now()
		c.writeAll("without it", 10*time.Second)
		c.wantExit(last, 14*time.Second-time.Since(thawed), 17*time.Second-time.Since(thawed))
	})
}

func TestD3_NodesThatTheQuorumNeedsDoNotExit(t *testing.T) {
	for name, o := range map[string]nodetest.Options{
		"the only node":    {Nodes: 1},
		"the only replica": {ReplicationFactor: 1},
		"two of three":     {},
	} {
		t.Run(name, func(t *testing.T) {
			withDiskCluster(t, o, func(t *testing.T, c *diskCluster) {
				hung := []*nodetest.Server{c.leader()}
				if o.Nodes == 0 && o.ReplicationFactor == 0 {
					hung = append(hung, c.Servers[(hung[0].Index+1)%3])
				}
				for _, s := range hung {
					s.HangLog()
				}
				time.Sleep(20 * time.Second)
				c.wantNoExit()
				c.readAll("first")
				for _, s := range hung {
					s.Unhang()
				}
				c.writeAll("thawed", 5*time.Second)
			})
		})
	}
}

// Peers whose disks are merely slow can take over from one that hangs.
func TestD1_AHungDiskAmongSlowOnesEndsItsNode(t *testing.T) {
	withDiskCluster(t, nodetest.Options{}, func(t *testing.T, c *diskCluster) {
		for _, s := range c.Servers {
			s.SlowLog(300 * time.Millisecond)
		}
		defer c.load()()
		time.Sleep(3 * time.Second)
		hung := c.leader()
		hung.HangLog()
		c.wantExit(hung, 14*time.Second, 20*time.Second)
		c.writeAll("without it", 15*time.Second)
	})
}

func TestD3_ANodeThatIsDownCannotTakeOver(t *testing.T) {
	for name, fail := range map[string]func(c *diskCluster, index int){
		"it has crashed": func(c *diskCluster, index int) { c.Servers[index].Crash(0, nil) },
		"it is cut off": func(c *diskCluster, index int) {
			for _, other := range []int{(index + 1) % 3, (index + 2) % 3} {
				c.Network.Cut(index, other)
				c.Network.Cut(other, index)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withDiskCluster(t, nodetest.Options{}, func(t *testing.T, c *diskCluster) {
				fail(c, 2)
				time.Sleep(5 * time.Second)
				c.writeAll("two nodes", 10*time.Second)
				c.Servers[1].HangLog()
				time.Sleep(30 * time.Second)
				c.wantNoExit()
				c.Servers[1].Unhang()
				c.writeAll("thawed", 5*time.Second)
			})
		})
	}
}

func TestElectionsSucceedWithSlowSyncs(t *testing.T) {
	const ms = time.Millisecond
	for _, tc := range []struct {
		syncs [3]time.Duration // the first is that of the node that fails
		limit time.Duration
	}{
		{[3]time.Duration{0, 0, 0}, 3 * time.Second},
		{[3]time.Duration{300 * ms, 300 * ms, 300 * ms}, 20 * time.Second},
		{[3]time.Duration{1000 * ms, 1000 * ms, 1000 * ms}, time.Minute},
		{[3]time.Duration{3000 * ms, 3000 * ms, 3000 * ms}, 3 * time.Minute},
		{[3]time.Duration{0, 0, 700 * ms}, time.Minute},
	} {
		t.Run(fmt.Sprint(tc.syncs), func(t *testing.T) {
			withDiskCluster(t, nodetest.Options{}, func(t *testing.T, c *diskCluster) {
				failed := c.leader()
				for i, sync := range tc.syncs {
					c.Servers[(failed.Index+i)%3].SlowLog(sync)
				}
				slowest := tc.syncs[2]
				write := time.Second + 12*slowest
				defer c.load()()
				time.Sleep(time.Second + 4*slowest)
				c.writeAll("slow", write)

				failed.Crash(0, nil)
				c.awaitLeaders(tc.limit)
				c.writeAll("elected", write)

				// The leaders stay, although heartbeats wait behind the syncs of their only follower.
				elected := c.terms()
				time.Sleep(write)
				c.readAll("elected")
				if now := c.terms(); !maps.Equal(elected, now) {
					t.Errorf("the leaders did not stay: terms %v, then %v", elected, now)
				}
				c.wantNoExit()
			})
		})
	}
}

func TestTheStatusShowsTheSyncTimeWhileElectionsFail(t *testing.T) {
	withDiskCluster(t, nodetest.Options{}, func(t *testing.T, c *diskCluster) {
		for _, s := range c.Servers {
			s.SlowLog(1500 * time.Millisecond)
		}
		time.Sleep(6 * time.Second)
		c.leader().Crash(0, nil)
		time.Sleep(4 * time.Second) // an election takes at least three syncs
		if slow := c.problems(health.DiskSlow); len(slow) != 1 || !strings.Contains(slow[0].What, "1500 ms on n") {
			t.Errorf("%+v", slow)
		}
	})
}

// A replica that has nobody to step down for must not look healthy.
func TestTheStatusShowsAnOnlyReplicaThatAppliesNothing(t *testing.T) {
	withDiskCluster(t, nodetest.Options{Nodes: 1}, func(t *testing.T, c *diskCluster) {
		c.Servers[0].HangApply()
		defer c.load()()
		time.Sleep(4 * time.Second)
		if len(c.problems(health.ReplicaDegraded)) == 0 {
			t.Error("the status shows no degraded replica")
		}
	})
}

func TestD1_BothTimeoutsAreSettings(t *testing.T) {
	patient := nodetest.Options{Configure: func(_ int, c *config.Config) {
		c.DiskStallTimeout, c.DiskExitTimeout = 8*time.Second, 25*time.Second
	}}
	withDiskCluster(t, patient, func(t *testing.T, c *diskCluster) {
		hung := c.leader()
		hung.HangLog()
		for _, want := range []bool{false, true} {
			time.Sleep(5 * time.Second)
			if d := hung.Node().Store().Disk(); d.MutedReplicas > 0 != want {
				t.Errorf("%d replicas have stepped down; want some: %t", d.MutedReplicas, want)
			}
		}
		c.wantExit(hung, 14*time.Second, 17*time.Second)
	})
}

// A graceful stop waits for the disk in several places, so only the exit timeout can end it.
func TestD1_AStopDuringASharedFreezeEnds(t *testing.T) {
	withDiskCluster(t, nodetest.Options{}, func(t *testing.T, c *diskCluster) {
		c.freeze()
		time.Sleep(5 * time.Second)
		stopping, start := c.Servers[0], time.Now()
		stopping.Node().Store().HandOver(t.Context()) // as its first step does; Stop would thaw the disk
		c.wantExit(stopping, 0, 16*time.Second-time.Since(start))
	})
}
