package sim

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/verify"
	"github.com/ringfort/ringfort/internal/testing/testtier"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// One replica has a wrong value in a random slot, or none has. While the verification runs, its
// shard changes its leader, splits or merges.
func TestVR1_RangedVerificationFindsAPlantedDifference(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		c := newRangedCluster(t, seed, 100, nil)
		planted := seed%4 != 0
		if planted {
			c.plant(c.rng.IntN(rangedKeys))
		}
		c.disturbAt, c.disturb = int64(2+c.rng.IntN(12)), []func(){c.changeLeader, c.split, c.merge}[seed%3]
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		report, err := verify.Run(ctx, c, func(verify.Result) {})
		if err != nil || report.Agree == planted || !planted && !report.Complete || c.entries.Load() < c.disturbAt {
			t.Fatalf("planted: %t; after %d entries: %+v, %v", planted, c.entries.Load(), report, err)
		}
	})
}

func TestBackgroundVerificationResumesUnderAnotherSystemLeader(t *testing.T) {
	testtier.Require(t, testtier.Soak)
	inBubble(t, func(t *testing.T) {
		c := newRangedCluster(t, 1, 512<<10, func(_ int, cfg *config.Config) {
			cfg.VerifyInterval, cfg.VerifyRate = time.Minute, 64<<10 // ranges of 4 MiB
		})
		c.plant(rangedKeys - 1)
		var began uint64
		c.await("a pass is under way", func() bool {
			began = c.recorded().Passes[3].GetBeganUnixUs()
			return began != 0
		})
		c.restart(c.Leader(shardmap.SystemShard), func(*pebble.DB) error { return nil })
		c.await("the pass has ended", func() bool { return c.recorded().Latest[3] != nil })
		if v := c.recorded().Latest[3]; !v.GetDifferent() || v.GetBeganUnixUs() != began {
			t.Errorf("got %v, want a difference from the pass that began at %d", v, began)
		}
	})
}

// rangedKeys are spread evenly over the slots.
const rangedKeys = 40

// rangedCluster implements verify.Cluster.
type rangedCluster struct {
	*nodetest.Cluster
	verify.Remote
	t   *testing.T
	rng *rand.Rand

	entries   atomic.Int64
	disturbAt int64
	disturb   func()
	// restarting is a mutex that lets virtual time pass.
	restarting chan struct{}
}

func newRangedCluster(t *testing.T, seed uint64, valueBytes int, configure func(int, *config.Config)) *rangedCluster {
	c := &rangedCluster{t: t, rng: rand.New(rand.NewPCG(seed, 0)), restarting: make(chan struct{}, 1)}
	c.Cluster = nodetest.Start(t, nodetest.Options{Seed: seed, Configure: configure})
	var ids []string // A node that is restarting does not know its id yet.
	for _, s := range c.Servers {
		ids = append(ids, string(s.Node().Self().ID))
	}
	c.Remote = verify.Remote{RangeBytes: 200, Dial: func(_ context.Context, node string) (adminv1.AdminClient, func(), error) {
		conn := c.Conn(slices.Index(ids, node))
		return adminv1.NewAdminClient(conn), func() { _ = conn.Close() }, nil
	}}
	for _, s := range c.Servers {
		c.restart(s, func(db *pebble.DB) (err error) {
			for i := 0; i < rangedKeys && err == nil; i++ {
				err = putRangedKey(db, i, make([]byte, valueBytes))
			}
			return err
		})
	}
	return c
}

// putRangedKey writes an entry that only a verification reads, and that needs no key index.
func putRangedKey(db *pebble.DB, i int, value []byte) error {
	slot := shardmap.Slot(i * (shardmap.Slots - 1) / (rangedKeys - 1))
	_, afterDeadlines := state.DeadlineSpan(slot)
	return db.Set(afterDeadlines, value, pebble.NoSync)
}

func (c *rangedCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *rangedCluster) restart(s *nodetest.Server, edit func(*pebble.DB) error) {
	c.must(s.Stop())
	c.must(s.EditState(edit))
	c.must(s.Start())
	c.must(c.AwaitLeaders(c.t.Context()))
}

func (c *rangedCluster) plant(key int) {
	c.restart(c.Servers[c.rng.IntN(len(c.Servers))], func(db *pebble.DB) error { return putRangedKey(db, key, []byte("planted")) })
}

func (c *rangedCluster) await(what string, done func() bool) {
	for start := time.Now(); !done(); time.Sleep(time.Second) {
		if time.Since(start) > time.Hour {
			c.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func (c *rangedCluster) changeLeader() {
	c.restarting <- struct{}{}
	defer func() { <-c.restarting }()
	c.restart(c.Leader(2), func(*pebble.DB) error { return nil })
}

func (c *rangedCluster) split() {
	rec, _ := c.Servers[0].Node().Map().Shard(2)
	c.change(func(admin adminv1.AdminClient) error {
		_, err := admin.SplitShard(c.t.Context(), &adminv1.SplitShardRequest{Shard: 2, At: uint32(rec.Arc.To / 2), ArcEpoch: rec.ArcEpoch})
		return err
	})
}

func (c *rangedCluster) merge() {
	c.change(func(admin adminv1.AdminClient) error {
		_, err := admin.MergeShard(c.t.Context(), &adminv1.MergeShardRequest{Shard: 2, Right: 3})
		return err
	})
}

func (c *rangedCluster) change(call func(adminv1.AdminClient) error) {
	time.Sleep(10 * time.Second) // the controller must see the restarted nodes
	c.must(c.AskController(c.t.Context(), call))
}

// Shards implements verify.Cluster.
func (c *rangedCluster) Shards(context.Context) (shards []verify.Shard, _ error) {
	for _, rec := range c.Servers[0].Node().Map().Records() {
		shard := verify.Shard{ID: uint64(rec.Shard), From: uint32(rec.Arc.From), To: uint32(rec.Arc.To)}
		if leader := c.Leader(rec.Shard); leader != nil {
			shard.Leader = string(leader.Node().Self().ID)
		}
		for _, r := range rec.Replicas {
			shard.Replicas = append(shard.Replicas, verify.Replica{ID: uint64(r.ID), NodeID: string(r.Node)})
		}
		shards = append(shards, shard)
	}
	return shards, nil
}

// NewID implements verify.Cluster. It is called before each range, for several shards at once.
func (c *rangedCluster) NewID() [16]byte {
	if c.entries.Add(1) == c.disturbAt {
		c.disturb()
	}
	return c.Remote.NewID()
}

// Watch implements verify.Cluster. A restart may interrupt the range of another shard, but none begins
// meanwhile, because a node that is down rightly makes the result incomplete.
func (c *rangedCluster) Watch(ctx context.Context, shard verify.Shard, from uint32, r verify.Replica, id [16]byte) (verify.Watch, error) {
	c.restarting <- struct{}{}
	defer func() { <-c.restarting }()
	return c.Remote.Watch(ctx, shard, from, r, id)
}

// recorded reads the verifications from one node's replica of the system shard.
func (c *rangedCluster) recorded() registry.Verified {
	g, _ := c.Servers[0].Node().Store().Group(shardmap.SystemShard)
	all, err := registry.Verifications(g.ScanLocal)
	c.must(err)
	return all
}
