package growth

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	_ "github.com/ringfort/ringfort/internal/testing/racebubble"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/membership/formation"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

var (
	seed    = flag.Uint64("growth.seed", 1, "seed of the node IDs and the load")
	verbose = flag.Bool("growth.log", false, "print the logs of the nodes")
)

const (
	maxNodes = formation.MaxNodes
	latency  = 250 * time.Microsecond
)

// cluster is a cluster whose work is counted.
type cluster struct {
	*nodetest.Cluster
	t      *testing.T
	meters meters
}

// withCluster runs a test in a bubble. A shard count of 0 is two per node and at least six, and
// configure may be nil.
func withCluster(t *testing.T, nodes, shards int, configure func(*config.Config), test func(*cluster)) {
	withOptions(t, nodes, shards, func(o *nodetest.Options) {
		if configure != nil {
			o.Configure = func(_ int, cfg *config.Config) { configure(cfg) }
		}
	}, test)
}

// withOptions is withCluster for tests that change more than the configuration.
func withOptions(t *testing.T, nodes, shards int, adjust func(*nodetest.Options), test func(*cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t}
		o := nodetest.Options{
			Nodes: nodes, Shards: shards, Seed: *seed, Production: true, Latency: latency,
			Intercept: c.meters.intercept, WrapDisk: c.meters.wrapDisk,
			Tune: func(_ int, o *raftstore.Options) { o.Hooks.BeforeSync = awaitSync },
		}
		adjust(&o)
		if *verbose {
			o.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil))
		}
		c.Cluster = nodetest.Start(t, o)
		test(c)
	})
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// within returns a context that ends after d of virtual time, or with the test.
func (c *cluster) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(c.t.Context(), d)
	c.t.Cleanup(cancel)
	return ctx
}

// client opens a client that knows only the first node, which the tests never stop.
func (c *cluster) client(opts ...client.Option) *client.Client {
	opts = append([]client.Option{client.WithDialer(c.Dial), client.WithClock(clock.NewVirtual()), client.WithBlock()}, opts...)
	kv, err := client.Open(c.t.Context(), c.Servers[0].Address(), opts...)
	c.must(err)
	c.t.Cleanup(func() { _ = kv.Close() })
	return kv
}

// shardMap returns the first node's map.
func (c *cluster) shardMap() *shardmap.Map { return c.Servers[0].Node().Map() }

// shards returns the number of data shards.
func (c *cluster) shards() int { return len(c.shardMap().Records()) - 1 }

// settle waits until neither the map nor any leader has changed for the quiet period, and returns how
// long the changes went on.
func (c *cluster) settle(quiet time.Duration) time.Duration {
	c.t.Helper()
	const limit = 2 * time.Hour
	began := time.Now()
	last, changed := c.layout(), began
	for time.Since(changed) < quiet {
		if time.Since(began) > limit {
			c.t.Fatalf("the cluster is still changing after %s", limit)
		}
		time.Sleep(time.Second)
		if now := c.layout(); now != last {
			last, changed = now, time.Now()
		}
	}
	c.must(c.AwaitLeaders(c.within(time.Minute)))
	return changed.Sub(began)
}

// layout returns a text that changes whenever the map or a leader does.
func (c *cluster) layout() string {
	var b strings.Builder
	for _, s := range c.Running() {
		fmt.Fprintln(&b, s.Node().Map().Epoch(), s.Node().Store().Counters().ElectionsWon)
	}
	return b.String()
}

// holding is what a node has of the data shards.
type holding struct{ replicas, leaders, slotsStored, slotsLed int }

// holdingOf looks at the replicas that run on a node, not at the map.
func holdingOf(s *nodetest.Server) (h holding) {
	for _, g := range s.Node().Store().Groups() {
		rec := g.Record()
		if rec.Shard == shardmap.SystemShard {
			continue
		}
		h.replicas++
		h.slotsStored += rec.Arc.Len()
		if g.Status().Ready {
			h.leaders++
			h.slotsLed += rec.Arc.Len()
		}
	}
	return h
}

// holdings returns the holding of each running node.
func (c *cluster) holdings() (all []holding) {
	for _, s := range c.Running() {
		all = append(all, holdingOf(s))
	}
	return all
}

// awaitNoReplicas waits until the map has no replica on a node.
func (c *cluster) awaitNoReplicas(ctx context.Context, s *nodetest.Server) {
	c.t.Helper()
	for c.mapsReplicaTo(s) {
		if clock.Sleep(ctx, time.Second) != nil {
			c.t.Fatalf("%s still has replicas", s.Name)
		}
	}
}

func (c *cluster) mapsReplicaTo(s *nodetest.Server) bool {
	return slices.ContainsFunc(c.shardMap().Records(), func(rec shardmap.Record) bool {
		_, on := rec.On(s.Node().Self().ID)
		return on
	})
}
