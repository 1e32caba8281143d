package clients

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

const spreadRoundTrip = 10 * time.Millisecond

// loadedCluster is a cluster whose nodes use as much of their CPU time as the test says.
type loadedCluster struct {
	*nodetest.Cluster
	t         *testing.T
	kv        *leaseUser
	percent   atomic.Int64
	leader    *nodetest.Server // of the key "hot"
	followers []*nodetest.Server
}

func withLoadedCluster(t *testing.T, nodes, shards int, test func(*loadedCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &loadedCluster{t: t}
		c.Cluster = nodetest.Start(t, nodetest.Options{
			Logger: nodetest.Logger(), Nodes: nodes, ReplicationFactor: nodes, Shards: shards, Latency: spreadRoundTrip / 2, Usage: c.usage(),
		})
		for i, rec := range c.Servers[0].Node().Map().Records() {
			c.LeadBy(t, rec.Shard, c.Servers[i%nodes])
		}
		c.kv = newLeaseUser(t, c.Cluster)
		c.kv.write("hot", "v")
		rec, _ := c.Servers[0].Node().Map().Lookup(shardmap.SlotOf([]byte("hot")))
		c.leader = c.Leader(rec.Shard)
		for _, s := range c.Servers {
			if s != c.leader {
				c.followers = append(c.followers, s)
			}
		}
		test(c)
	})
}

func (c *loadedCluster) usage() func() (time.Duration, uint64) {
	var mu sync.Mutex
	var used time.Duration
	last := time.Now()
	return func() (time.Duration, uint64) {
		mu.Lock()
		defer mu.Unlock()
		used += time.Since(last) * time.Duration(c.percent.Load()) / 100 * time.Duration(runtime.GOMAXPROCS(0))
		last = time.Now()
		return used, 0
	}
}

// servedGets says how the gets of a run were served.
type servedGets struct {
	all, byFollowers int
	byNode           map[shardmap.NodeID]int
	slow             int // that took more than five round trips
	longest          time.Duration
}

func newServedGets() servedGets { return servedGets{byNode: make(map[shardmap.NodeID]int)} }

func (o *servedGets) shareOf(s *nodetest.Server) float64 {
	return float64(o.byNode[s.Node().Self().ID]) / float64(o.all)
}

// run lets several callers read for some time.
func (c *loadedCluster) run(length time.Duration, key func(n int) string) servedGets {
	const callers = 8
	o := newServedGets()
	var mu sync.Mutex
	var running sync.WaitGroup
	end := time.Now().Add(length)
	for caller := range callers {
		running.Go(func() {
			for n := caller; time.Now().Before(end); n += callers {
				began := time.Now()
				item, err := c.kv.Get(c.t.Context(), key(n))
				if err != nil && !errors.Is(err, client.ErrNotFound) {
					c.t.Error(err)
					return
				}
				mu.Lock()
				o.add(item.Served, time.Since(began))
				mu.Unlock()
			}
		})
	}
	running.Wait()
	return o
}

func (o *servedGets) add(served client.Served, took time.Duration) {
	o.all++
	o.byNode[shardmap.NodeID(served.Node)]++
	o.longest = max(o.longest, took)
	if served.By == client.ServedByFollower {
		o.byFollowers++
	}
	if took > 5*spreadRoundTrip {
		o.slow++
	}
}

// settled is run after the nodes and the client have adapted to the load.
func (c *loadedCluster) settled(key func(int) string) servedGets {
	c.run(time.Second, key)
	return c.run(time.Second, key)
}

func hotKey(int) string { return "hot" }

func anyKey(n int) string { return fmt.Sprint("key", n) }

// keysInTurn loads the data shards exactly alike. At the rates of these tests, random keys would not.
func (c *loadedCluster) keysInTurn() func(int) string {
	var keys []string
	for _, rec := range c.Servers[0].Node().Map().Records() {
		if rec.Shard != shardmap.SystemShard {
			keys = append(keys, c.KeyOf(rec.Shard))
		}
	}
	return func(n int) string { return keys[n%len(keys)] }
}

// unaryThrough returns a function that gets a key through one node, without routing.
func (c *loadedCluster) unaryThrough(s *nodetest.Server) func(key string) *kvv1.GetResponse {
	conn := c.Conn(s.Index)
	c.t.Cleanup(func() { _ = conn.Close() })
	return func(key string) *kvv1.GetResponse {
		c.t.Helper()
		response, err := kvv1.NewKVClient(conn).Get(c.t.Context(), &kvv1.GetRequest{Key: []byte(key)})
		if err != nil {
			c.t.Fatal(err)
		}
		return response
	}
}

func TestR5_AFollowerServesAGetInTwoRoundTrips(t *testing.T) {
	for _, voters := range []int{3, 5} {
		withLoadedCluster(t, voters, 1, func(c *loadedCluster) {
			unary := c.unaryThrough(c.followers[0])
			for way, get := range map[string]func() (value []byte, byFollower bool){
				"FromFollower": func() ([]byte, bool) {
					item, _ := c.kv.Get(c.t.Context(), "hot", client.FromFollower()) // an error has no value
					return item.Value, item.Served.By == client.ServedByFollower
				},
				"a unary call": func() ([]byte, bool) {
					response := unary("hot")
					return response.Value, response.ServedBy == kvv1.ServedBy_SERVED_BY_FOLLOWER
				},
			} {
				for range 2 * voters { // opens the connections
					get()
				}
				var longest time.Duration
				for i := range 10 {
					want := fmt.Sprint(way, i)
					c.kv.write("hot", want)
					began := time.Now()
					if value, byFollower := get(); string(value) != want || !byFollower {
						c.t.Errorf("%d voters, %s: got %q, want %q; served by a follower: %t", voters, way, value, want, byFollower)
					}
					longest = max(longest, time.Since(began))
				}
				roundTrips := float64(longest) / float64(spreadRoundTrip)
				c.t.Logf("%d voters, %s, directly after a put: at most %.2f round trips", voters, way, roundTrips)
				if roundTrips > 2.2 {
					c.t.Error("want at most 2.2")
				}
			}
		})
	}
}

func TestGetsAreSpreadOnlyWhileThatHelps(t *testing.T) {
	withLoadedCluster(t, 3, 6, func(c *loadedCluster) {
		wantNone := func(when string, o servedGets) {
			if o.byFollowers > 0 {
				c.t.Errorf("%s, followers served %d of %d gets", when, o.byFollowers, o.all)
			}
		}
		c.percent.Store(60)
		wantNone("with CPU time to spare", c.settled(hotKey))

		c.percent.Store(100)
		c.settled(hotKey)
		o := c.run(20*time.Second, hotKey) // all callers share each of about 1,000 draws
		for _, s := range c.Servers {
			if share := o.shareOf(s); share < 0.25 || share > 0.42 {
				c.t.Errorf("%s served %.0f%% of the gets of a hot key, want a third", s.Name, 100*share)
			}
		}
		everyShard := c.keysInTurn()
		c.run(time.Second, everyShard) // the nodes' rates become equal one after another
		wantNone("with equally busy nodes", c.settled(everyShard))

		c.percent.Store(40)
		if o = c.settled(hotKey); o.byFollowers == 0 {
			c.t.Error("spreading ended as soon as it had relieved the leader")
		}
		c.percent.Store(10)
		wantNone("after the load", c.settled(hotKey))
	})
}

func TestTheReadsOfUpdatesAndCacheLeasesAreNotSpread(t *testing.T) {
	withLoadedCluster(t, 3, 1, func(c *loadedCluster) {
		c.kv = newLeaseHolder(c.t, c.Cluster)
		c.percent.Store(100)
		if o := c.settled(anyKey); o.byFollowers == 0 {
			c.t.Fatal("the test needs a client that spreads its gets")
		}
		sent := func() (gets uint64) {
			for _, s := range c.followers {
				gets += s.Node().Parts().KV.Counters().Reads
			}
			return gets
		}
		before := sent()
		for i := range 20 {
			c.kv.read(fmt.Sprint("a/", i), "")
			err := c.kv.Update(c.t.Context(), func(tx *client.Tx) error {
				_, err := tx.Get("hot")
				tx.Put("hot", nil)
				return err
			})
			if err != nil {
				c.t.Fatal(err)
			}
		}
		if gets := sent() - before; gets > 0 {
			c.t.Errorf("followers were sent %d gets", gets)
		}
	})
}

func TestR6_AFollowerShowsNoExpiredKey(t *testing.T) {
	withLoadedCluster(t, 3, 1, func(c *loadedCluster) {
		const ttl = 100 * time.Millisecond
		get := c.unaryThrough(c.followers[0])
		for i := range 10 { // the periodic removal cannot be first every time
			key := fmt.Sprint("session", i)
			if _, err := c.kv.Put(c.t.Context(), key, nil, client.WithTTL(ttl)); err != nil {
				c.t.Fatal(err)
			}
			if response := get(key); !response.Found || response.ServedBy != kvv1.ServedBy_SERVED_BY_FOLLOWER {
				c.t.Errorf("before its expiration, %s was answered with %v", key, response)
			}
			// An entry that is in flight holds back the time of scans, but not that of gets.
			for _, s := range c.followers {
				s.SlowLog(2 * ttl)
			}
			var writing sync.WaitGroup
			writing.Go(func() { c.kv.write("other", "v") })
			time.Sleep(ttl)
			if response := get(key); response.Found {
				c.t.Errorf("after its expiration, %s was answered with %v", key, response)
			}
			for _, s := range c.followers {
				s.SlowLog(0)
			}
			writing.Wait()
			time.Sleep(3 * time.Second) // a follower that was slow serves again
		}
	})
}

func TestR7_ClientsLeaveAFollowerThatIsInTrouble(t *testing.T) {
	for name, trouble := range map[string]func(*loadedCluster, *nodetest.Server) (end func()){
		"it applies nothing": func(c *loadedCluster, s *nodetest.Server) func() {
			s.HangApply()
			c.kv.write("hot", "new")
			return s.Unhang
		},
		"it is paused": func(_ *loadedCluster, s *nodetest.Server) func() { return s.Pause() },
		"it is slow": func(_ *loadedCluster, s *nodetest.Server) func() {
			return s.Throttle(95*time.Millisecond, 100*time.Millisecond)
		},
		"it cannot reach the leader": func(c *loadedCluster, s *nodetest.Server) func() {
			c.Network.CutBoth(s.Index, c.leader.Index)
			return func() { c.Network.HealBoth(s.Index, c.leader.Index) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLoadedCluster(t, 3, 1, func(c *loadedCluster) {
				c.percent.Store(100)
				c.settled(hotKey)
				troubled := c.followers[0]
				end := trouble(c, troubled)
				first := c.run(time.Second, hotKey)
				later := c.run(4*time.Second, hotKey)
				end()
				c.t.Logf("the longest get took %v, and %d of %d were slow after the first second", first.longest, later.slow, later.all)
				if first.longest > 700*time.Millisecond || later.slow > later.all/100 {
					c.t.Error("the follower has delayed the client")
				}
				if share := later.shareOf(c.followers[1]); share < 0.3 {
					c.t.Errorf("the other follower served only %.0f%% of the gets", 100*share)
				}
				time.Sleep(time.Minute)
				c.settled(hotKey)
				if o := c.run(6*time.Second, hotKey); o.shareOf(troubled) < 0.2 {
					c.t.Errorf("after its recovery, the follower served only %.0f%% of the gets", 100*o.shareOf(troubled))
				}
			})
		})
	}
}

func TestR7_ALaggingFollowerFailsNoGetWithAShortDeadline(t *testing.T) {
	withLoadedCluster(t, 3, 1, func(c *loadedCluster) {
		c.percent.Store(100)
		c.settled(hotKey)
		c.followers[0].HangApply()
		defer c.followers[0].Unhang()
		c.kv.write("hot", "new")
		const gets = 100
		failed := 0
		for range gets {
			ctx, cancel := context.WithTimeout(c.t.Context(), 10*spreadRoundTrip)
			if _, err := c.kv.Get(ctx, "hot"); err != nil {
				failed++
			}
			cancel()
		}
		if failed > 0 {
			c.t.Errorf("%d of %d gets failed, although the leader could have served them", failed, gets)
		}
	})
}

func TestR7_ANodeForwardsGetsWhileItsReplicaHasTooManyReads(t *testing.T) {
	withLoadedCluster(t, 3, 1, func(c *loadedCluster) {
		follower := c.followers[0]
		follower.HangApply()
		defer follower.Unhang()
		c.kv.write("hot", "new")
		rec, _ := follower.Node().Map().Lookup(shardmap.SlotOf([]byte("hot")))
		g, _ := follower.Node().Store().Group(rec.Shard)
		for full := new(atomic.Bool); !full.Load(); {
			g.Get(&replica.Read{
				ReadSpec: replica.ReadSpec{AnyReplica: true},
				Deadline: time.Now().Add(time.Minute),
				Keys:     [][]byte{[]byte("hot")},
				Done:     func([]replica.Value, uint64, error) { full.Store(true) },
			})
		}
		if response := c.unaryThrough(follower)("hot"); string(response.Value) != "new" {
			c.t.Errorf("got %v", response)
		}
	})
}

func TestR7_ANodeForwardsGetsWhileItsReplicaLags(t *testing.T) {
	withLoadedCluster(t, 3, 1, func(c *loadedCluster) {
		get := c.unaryThrough(c.followers[0])
		get("hot")
		c.followers[0].HangApply()
		defer c.followers[0].Unhang()
		c.kv.write("hot", "new")
		for i := range 5 {
			limit := 3.2 // as if there were no replica
			if i == 0 {
				limit = 7.2 // the poll and the wait for the replica come first
			}
			began := time.Now()
			response := get("hot")
			roundTrips := float64(time.Since(began)) / float64(spreadRoundTrip)
			if string(response.Value) != "new" || roundTrips > limit {
				c.t.Errorf("get %d returned %q after %.1f round trips, want at most %.1f", i, response.Value, roundTrips, limit)
			}
		}
	})
}

func TestR3_AGetWaitsForAPollThatBeginsAfterIt(t *testing.T) {
	withLoadedCluster(t, 3, 1, func(c *loadedCluster) {
		const callers = 40
		get := c.unaryThrough(c.followers[0])
		get("hot")
		var reading sync.WaitGroup
		for range callers {
			time.Sleep(spreadRoundTrip / callers)
			reading.Go(func() {
				for range 3 {
					began := time.Now()
					get("hot")
					// One round trip is the caller's own, and an earlier poll would end sooner than another.
					if took := time.Since(began); took < 2*spreadRoundTrip {
						c.t.Errorf("a get took only %v", took)
					}
				}
			})
		}
		reading.Wait()
	})
}
