package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/checker"
	"github.com/ringfort/ringfort/tests/workload"
)

// TestPM8_PM9_GrowthUnderFaults grows a cluster from three to eight or nine nodes and shrinks it again,
// while nodes crash or are cut off in the middle of automatic splits, moves and merges. Every tenth seed
// adds only two nodes, which is cheap because it leaves nothing to merge. Every third begins with one shard.
func TestPM8_PM9_GrowthUnderFaults(t *testing.T) {
	eachSeed(t, func(t *testing.T, seed uint64) {
		nodes := 8 + int(seed%2)
		if seed%10 == 0 {
			nodes = 5
		}
		newGrowth(t, seed, 3).run(nodes)
	})
}

// strikesPerPhase is how many splits, moves, and later merges, a fault interrupts.
const strikesPerPhase = 3

type growth struct {
	t       *testing.T
	rng     *rand.Rand
	cluster *nodetest.Cluster
	work    *registers
	strikes map[string]int // by the kind of change
}

func newGrowth(t *testing.T, seed uint64, nodes int) *growth {
	g := &growth{t: t, rng: rand.New(rand.NewPCG(seed, 0x6407)), strikes: make(map[string]int)}
	shards := 6
	if seed%3 == 1 {
		shards = nodetest.DefaultShards
	}
	g.cluster = nodetest.Start(t, nodetest.Options{
		Nodes: nodes, Shards: shards, Seed: seed, Latency: 10 * time.Millisecond,
		Configure: func(i int, c *config.Config) {
			nodetest.WithPlacement(i, c)
			c.SplitBytes = 64 << 30
		},
	})
	// Only the keys of one slot are sure to share a shard throughout.
	g.work = newRegisters(Plan{Seed: seed, Clients: 1}, func(key string) shardmap.ShardID { return 2 + shardmap.ShardID(shardmap.SlotOf([]byte(key))) })
	g.work.Think = workload.Span{Least: 100 * time.Millisecond, Most: time.Second}
	cl, err := client.Open(t.Context(), "kv://"+g.cluster.Servers[0].Address()+","+g.cluster.Servers[1].Address(),
		client.WithDialer(g.cluster.Dial), client.WithClock(clock.NewVirtual()))
	g.must(err)
	t.Cleanup(func() { g.must(cl.Close()) })
	g.work.Clients, g.work.Cached = []*client.Client{cl}, cl
	return g
}

func (g *growth) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

func (g *growth) run(nodes int) {
	quit := make(chan struct{})
	var workers sync.WaitGroup
	workers.Go(func() { g.work.Work(g.work.World, quit) })
	stopWork := sync.OnceFunc(func() { close(quit); workers.Wait() })
	defer stopWork()

	var added []*nodetest.Server
	for range nodes - 3 { // without waiting for them, since the splits begin with the first
		s := g.cluster.Add()
		s.Configure(func(c *config.Config) { c.Join = []string{g.cluster.Servers[0].Address()} })
		g.must(s.Start())
		added = append(added, s)
	}
	g.await("two shards per node, and a leader on each", func() bool { return g.shards() >= 2*nodes && g.leading() == nodes })
	if nodes == 9 {
		g.await("three copysets", func() bool { return len(g.cluster.ReplicaSets()) == 3 })
	}
	grown := g.events("split")
	if merges := g.events("merged"); merges > 0 {
		g.t.Errorf("%d merges while the cluster grew", merges)
	}

	for _, s := range added {
		g.await("the drain of "+s.Name, func() bool {
			return g.ask(func(ctx context.Context, admin adminv1.AdminClient) error {
				_, err := admin.DrainNode(ctx, &adminv1.DrainNodeRequest{Node: string(s.Node().Self().ID)})
				return err
			}) == nil
		})
	}
	for _, s := range added {
		g.await("the removal of "+s.Name, func() bool {
			return g.ask(func(ctx context.Context, admin adminv1.AdminClient) error {
				_, err := admin.RemoveNode(ctx, &adminv1.RemoveNodeRequest{Node: string(s.Node().Self().ID)})
				return err
			}) == nil
		})
		g.must(s.Stop())
	}
	left := min(2*nodes, 12)
	g.await("at most four shards per node", func() bool { return g.shards() == left && g.leading() == 3 })
	stopWork()

	if splits := g.events("split"); splits > grown {
		g.t.Errorf("%d splits while the cluster shrank", splits-grown)
	}
	if g.strikes["split"] == 0 || left < 2*nodes && g.strikes["merge"] == 0 {
		g.t.Errorf("too few faults to prove anything: %v", g.strikes)
	}
	ops := g.work.history.Ops()
	g.t.Logf("%d operations, %d splits, faults during %v", len(ops), grown, g.strikes)
	g.must(checker.Join(checker.Register(ops), checker.Versions(ops), checker.Shards(ops)))
	for _, s := range g.cluster.Running() {
		g.await("the deletion of stray data on "+s.Name, func() bool { return s.Node().Store().Unowned() == nil })
	}
}

// await waits for a condition, and meanwhile strikes when the plan shows a running split, move or merge.
func (g *growth) await(what string, holds func() bool) {
	g.t.Helper()
	for end := time.Now().Add(40 * time.Minute); !holds(); time.Sleep(between(g.rng, 0, 300*time.Millisecond)) {
		if time.Now().After(end) {
			g.t.Fatalf("still waiting for %s: %d shards, led by %d nodes", what, g.shards(), g.leading())
		}
		var plan *adminv1.PlacementPlanResponse
		_ = g.ask(func(ctx context.Context, admin adminv1.AdminClient) (err error) { // a new controller has no plan yet
			plan, err = admin.PlacementPlan(ctx, &adminv1.PlacementPlanRequest{})
			return err
		})
		if changes := plan.GetShardChanges(); len(changes) > 0 && changes[0].GetRunning() && g.strikes[changes[0].GetKind()] < strikesPerPhase {
			g.strikes[changes[0].GetKind()]++
			g.strike(shardmap.ShardID(changes[0].GetShard()))
		} else if moving := plan.GetMoving(); len(moving) > 0 && g.strikes["move"] < strikesPerPhase && g.rng.IntN(4) == 0 {
			g.strikes["move"]++
			g.strike(shardmap.ShardID(moving[0].GetShard()))
		}
	}
}

// strike crashes or cuts off the controller, the shard's leader or any node for a few seconds.
func (g *growth) strike(shard shardmap.ShardID) {
	running := g.cluster.Running()
	victims := []*nodetest.Server{g.cluster.Leader(shardmap.SystemShard), g.cluster.Leader(shard), running[g.rng.IntN(len(running))]}
	victims = slices.DeleteFunc(victims, func(s *nodetest.Server) bool { return s == nil })
	victim, lasts := victims[g.rng.IntN(len(victims))], between(g.rng, time.Second, 10*time.Second)
	if g.rng.IntN(2) == 0 {
		victim.Crash(g.rng.IntN(101), g.rng)
		time.Sleep(lasts)
		g.must(victim.Start())
		return
	}
	others := slices.DeleteFunc(running, func(s *nodetest.Server) bool { return s == victim })
	for _, other := range others {
		g.cluster.Network.CutBoth(victim.Index, other.Index)
	}
	time.Sleep(lasts)
	for _, other := range others {
		g.cluster.Network.HealBoth(victim.Index, other.Index)
	}
}

func (g *growth) ask(call func(context.Context, adminv1.AdminClient) error) error {
	ctx, cancel := context.WithTimeout(g.t.Context(), 30*time.Second)
	defer cancel()
	return errors.Join(g.cluster.AskController(ctx, func(admin adminv1.AdminClient) error { return call(ctx, admin) }), ctx.Err())
}

func (g *growth) records() []shardmap.Record { return g.cluster.Servers[0].Node().Map().Records() }

func (g *growth) shards() int { return len(g.records()) - 1 }

// leading returns the number of nodes that lead a data shard.
func (g *growth) leading() int {
	leaders := make(map[*nodetest.Server]bool)
	for _, rec := range g.records() {
		if leader := g.cluster.Leader(rec.Shard); leader != nil && rec.Shard != shardmap.SystemShard {
			leaders[leader] = true
		}
	}
	return len(leaders)
}

// events counts the events of a kind.
func (g *growth) events(kind string) (n int) {
	var resp *adminv1.EventsResponse
	g.must(g.ask(func(ctx context.Context, admin adminv1.AdminClient) (err error) {
		resp, err = admin.Events(ctx, &adminv1.EventsRequest{})
		return err
	}))
	for _, e := range resp.GetEvents() {
		if e.GetKind() == kind {
			n++
		}
	}
	return n
}
