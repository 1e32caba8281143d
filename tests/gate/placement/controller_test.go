package placement

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/cluster/gossip"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// loads are how many replicas and leaderships each server that runs has; nil while a shard has
// too few or too many, or no leader.
func loads(c *nodetest.Cluster, shards int) (replicas, leaders []int) {
	copies := map[shardmap.ShardID]int{}
	led := 0
	for _, s := range c.Servers {
		if !s.Up() {
			continue
		}
		held, leads := 0, 0
		for _, g := range s.Node().Store().Groups() {
			copies[g.Shard()]++
			held++
			if g.Status().Ready {
				leads++
			}
		}
		replicas, leaders, led = append(replicas, held), append(leaders, leads), led+leads
	}
	for shard := range shards + 1 {
		if copies[shardmap.ShardID(shard+1)] != 3 {
			return nil, nil
		}
	}
	if led != shards+1 {
		return nil, nil
	}
	return replicas, leaders
}

func apart(counts []int) int { return slices.Max(counts) - slices.Min(counts) }

// awaitEven waits until all nodes that run hold about as much, and lead as much.
func awaitEven(t *testing.T, c *nodetest.Cluster, shards int) {
	t.Helper()
	for end := time.Now().Add(20 * time.Minute); ; time.Sleep(time.Second) {
		replicas, leaders := loads(c, shards)
		if replicas != nil && apart(replicas) <= 1 && apart(leaders) <= 1 {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("replicas %v, leaders %v", replicas, leaders)
		}
	}
}

// A cluster grows from three nodes to five, loses one for good, and one is drained: replicas
// and leaderships follow, and every key is there.
func TestReplicasFollowTheNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// With fewer, only one of five nodes could have room for the system shard's leadership, and it
		// might not be a voter. The planner moves no data leader just to even out that count.
		const shards = 10
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: shards, Configure: nodetest.WithPlacement})
		client := c.Client(t, 0)
		for k := range 100 {
			client.MustPut(fmt.Sprint("k", k), "v")
		}
		for range 2 {
			s := c.Add()
			s.Configure(func(cfg *config.Config) { cfg.Join = []string{c.Servers[0].Address()} })
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		awaitEven(t, c, shards)

		dead := c.Servers[1]
		dead.Crash(100, nodetest.Rand(1))
		awaitEven(t, c, shards)
		if _, member := c.Servers[0].Node().Map().Node(dead.Node().Self().ID); member {
			time.Sleep(time.Minute)
			if _, member = c.Servers[0].Node().Map().Node(dead.Node().Self().ID); member {
				t.Error("a node that is gone and holds nothing is still a member")
			}
		}
		if err := dead.Start(); err != nil {
			t.Fatal(err)
		}
		awaitEven(t, c, shards)

		drained := c.Servers[2]
		err := c.SystemAdmin(t, func(a adminv1.AdminClient) error {
			_, err := a.DrainNode(t.Context(), &adminv1.DrainNodeRequest{Node: string(drained.Node().Self().ID)})
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		for end := time.Now().Add(20 * time.Minute); len(drained.Node().Store().Groups()) > 0; time.Sleep(time.Second) {
			if time.Now().After(end) {
				t.Fatalf("the drained node still has %d replicas", len(drained.Node().Store().Groups()))
			}
		}
		with, _ := c.Holders(2)
		if _, err := c.Move(t, 2, with[0], drained); !errors.Is(err, kverr.Conflict) {
			t.Errorf("a move to the drained node: %v", err)
		}
		for k := range 100 {
			client.WantValue(fmt.Sprint("k", k), "v")
		}
		_ = c.SystemAdmin(t, func(a adminv1.AdminClient) error {
			resp, err := a.Events(t.Context(), &adminv1.EventsRequest{})
			for _, e := range resp.GetEvents() {
				t.Log(e)
			}
			return err
		})
	})
}

// A replica that does not run any more is made again on its own node, where there is no other.
func TestAQuarantinedReplicaIsMadeAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Configure: nodetest.WithPlacement})
		client := c.Client(t, 0)
		for k := range 100 {
			client.MustPut(fmt.Sprint("k", k), "v")
		}
		ill := c.Servers[1]
		g, _ := ill.Node().Store().Group(2)
		from, old := g.Record().Arc.From, g.Replica()
		if err := ill.Stop(); err != nil {
			t.Fatal(err)
		}
		if err := ill.EditState(func(db *pebble.DB) error { return db.Delete(state.RecordKey(from), pebble.NoSync) }); err != nil {
			t.Fatal(err)
		}
		if err := ill.Start(); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "a new replica votes", func() bool {
			g, runs := ill.Node().Store().Group(2)
			if !runs || g.Replica() == old {
				return false
			}
			member, _ := g.Record().On(ill.Node().Self().ID)
			return member.Role == shardmap.Voter
		})
		if q := ill.Node().Store().Quarantined(); len(q) != 0 {
			t.Errorf("still quarantined: %v", q)
		}
		c.Servers[2].Crash(100, nodetest.Rand(1)) // so that the new one has to count
		c.AwaitServed(t)
		for k := range 100 {
			client.WantValue(fmt.Sprint("k", k), "v")
		}
	})
}

// Two of five nodes are lost at once. A shard that had two replicas there has no leader any
// more, and those that had one get it again all the same.
func TestAShardWithoutALeaderHoldsNobodyUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 5, Shards: 10, Configure: nodetest.WithPlacement})
		on := func(shard shardmap.ShardID, lost ...*nodetest.Server) (n int) {
			rec, _ := c.Servers[0].Node().Map().Shard(shard)
			for _, s := range lost {
				if _, holds := rec.On(s.Node().Self().ID); holds {
					n++
				}
			}
			return n
		}
		var lost []*nodetest.Server
		var stopped, healed []shardmap.ShardID
		for i := range 10 { // pairs of nodes
			a, b := c.Servers[i%5], c.Servers[(i%5+1+i/5)%5]
			stopped, healed = nil, nil
			for _, rec := range c.Servers[0].Node().Map().Records() {
				switch on(rec.Shard, a, b) {
				case 2:
					stopped = append(stopped, rec.Shard)
				case 1:
					healed = append(healed, rec.Shard)
				}
			}
			if on(shardmap.SystemShard, a, b) < 2 && len(stopped) > 0 && len(healed) > 0 {
				lost = []*nodetest.Server{a, b}
				break
			}
		}
		if lost == nil {
			t.Fatal("no two nodes will do")
		}
		for _, s := range lost {
			s.Crash(100, nodetest.Rand(1))
		}
		unhealed := func() (missing []shardmap.ShardID) {
			for _, shard := range healed {
				n := 0
				for _, s := range c.Servers {
					if s.Up() {
						if _, runs := s.Node().Store().Group(shard); runs {
							n++
						}
					}
				}
				if n != 3 {
					missing = append(missing, shard)
				}
			}
			return missing
		}
		for end := time.Now().Add(10 * time.Minute); len(unhealed()) > 0; time.Sleep(time.Second) {
			if time.Now().After(end) {
				t.Fatalf("shards %v have no third replica yet; %v have no leader", unhealed(), stopped)
			}
		}
	})
}

// A replica that the map names and the node has not is shown like a quarantined one: the shard has
// one less either way.
func TestMissingReplicasAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 1, Configure: nodetest.WithAdmin})
		rec, _ := c.Servers[0].Node().Map().Shard(2)
		var from, to *nodetest.Server
		for _, s := range c.Servers {
			if _, holds := rec.On(s.Node().Self().ID); holds {
				from = s
			} else {
				to = s
			}
		}
		if _, err := c.Move(t, 2, from, to); err != nil { // only the first replicas may be made again
			t.Fatal(err)
		}
		if err := to.Stop(); err != nil {
			t.Fatal(err)
		}
		disk := to.Image()
		if err := disk.RemoveAll("/data/store"); err != nil {
			t.Fatal(err)
		}
		to.SetImage(disk)
		nodetest.WantStale(t, to) // it has lost its votes too
		to.Configure(func(c *config.Config) { c.AllowStaleData = true })
		if err := to.Start(); err != nil {
			t.Fatal(err)
		}
		nodetest.Await(t, "the node says that it lacks a replica", func() bool {
			series, _ := c.Scrape(t, to.Index)
			return series["ringfort_raft_replicas_quarantined"] == 1
		})
	})
}

// While nodes are silent nobody waits for them: shards are not asked how large they are, which
// would keep operators and repairs from their turn.
func TestSilentNodesKeepNobodyWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, Shards: 12})
		silent := c.Servers[0]
		if silent == c.Leader(shardmap.SystemShard) {
			silent = c.Servers[1]
		}
		for _, s := range c.Servers {
			if s != silent {
				c.Network.CutBoth(s.Index, silent.Index)
			}
		}
		time.Sleep(10 * time.Second)
		for end := time.Now().Add(3 * time.Minute); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
			began := time.Now()
			_, err := c.Split(t, &adminv1.SplitShardRequest{Shard: 99}) // refused, in its turn
			if took := time.Since(began); kverr.KindOf(err) != kverr.Invalid || took > 4*time.Second {
				t.Fatalf("after %v: %v", took, err)
			}
		}
	})
}

// Leaderships are evened out although a node gossips that belongs to no cluster.
func TestStrangersDoNotKeepLeadersUneven(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards = 9
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: shards, Configure: nodetest.WithPlacement})
		stranger := c.Add()
		stranger.Configure(func(cfg *config.Config) { cfg.Join = nil })
		if err := stranger.Start(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		first := c.Servers[0]
		for _, g := range first.Node().Store().Groups() {
			if leader := c.Leader(g.Shard()); leader != nil && leader != first {
				g, _ := leader.Node().Store().Group(g.Shard())
				if err := g.TransferLeadership(t.Context(), first.Node().Self().ID); err != nil {
					t.Fatal(err)
				}
			}
		}
		for end := time.Now().Add(20 * time.Minute); ; time.Sleep(time.Second) {
			_, leaders := loads(c, shards)
			if leaders != nil && apart(leaders[:3]) <= 1 {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("leaders %v", leaders)
			}
		}
	})
}

// While a replica moves the plan says how far it is, and afterwards the events how much was sent.
func TestMovesTellHowFarTheyAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 1, Configure: func(i int, cfg *config.Config) {
			nodetest.WithPlacement(i, cfg)
			nodetest.WithAdmin(i, cfg)
			cfg.SnapshotRate = 256 << 10
		}})
		client, random := c.Client(t, 0), nodetest.Rand(1)
		const size = 2 << 20
		for k := range size >> 16 {
			value := make([]byte, 1<<16)
			for i := range value {
				value[i] = byte(random.IntN(256))
			}
			client.MustPut(fmt.Sprint("k", k), string(value))
		}
		time.Sleep(2 * time.Minute) // what is not flushed yet is not in the estimate
		for range 2 {
			s := c.Add()
			s.Configure(func(cfg *config.Config) { cfg.Join = []string{c.Servers[0].Address()} })
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		due := func() float64 {
			series, _ := c.Scrape(t, c.Leader(shardmap.SystemShard).Index)
			return series["ringfort_placement_due_bytes"]
		}
		sent, most := map[string]uint64{}, uint64(0) // by the node that gets the replica
		for range 300 {
			time.Sleep(100 * time.Millisecond)
			_ = c.SystemAdmin(t, func(a adminv1.AdminClient) error {
				plan, err := a.PlacementPlan(t.Context(), &adminv1.PlacementPlanRequest{})
				for _, s := range plan.GetMoving() {
					if s.GetShard() != 2 || s.GetSentBytes() == 0 {
						continue
					}
					if total := s.GetTotalBytes(); s.GetSentBytes() < sent[s.GetToNode()] || total < size*9/10 || total > size*2 || s.GetElapsedUs() == 0 {
						t.Errorf("after %d bytes: %v", sent[s.GetToNode()], s)
					}
					if most == 0 && due() < size*9/10 {
						t.Errorf("%v bytes are due at the beginning of %v", due(), s)
					}
					sent[s.GetToNode()] = s.GetSentBytes()
					most = max(most, s.GetSentBytes())
				}
				return err
			})
		}
		if most < size/2 || due() != 0 {
			t.Errorf("the plan showed %d bytes at most, and %v are still due", most, due())
		}
		if err := c.SystemAdmin(t, func(a adminv1.AdminClient) error {
			events, err := a.Events(t.Context(), &adminv1.EventsRequest{})
			if !slices.ContainsFunc(events.GetEvents(), func(e *adminv1.Event) bool {
				return e.GetShard() == 2 && e.GetKind() == "moved" && e.GetBytes() >= size
			}) {
				t.Errorf("no event has the bytes that were moved: %v", events.GetEvents())
			}
			return err
		}); err != nil {
			t.Error(err)
		}
	})
}

// Gossip reports a dead node as alive for some seconds. A rebalance in that time would take a
// replica from a healthy node, although the shard already lacks the one on the dead node.
func TestNoRebalanceWhileAMemberIsUnreachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 5, Configure: nodetest.WithPlacement})
		dead := c.Servers[2]
		c.ForgeGossip(gossip.Member{Node: dead.Node().Self(), Cluster: dead.Node().Map().ClusterID()})
		dead.Crash(0, nodetest.Rand(1))
		c.AwaitServed(t)
		joined := c.JoinNode(t, c.Servers[0])
		time.Sleep(30 * time.Second)
		if got := len(joined.Node().Store().Groups()); got != 0 {
			t.Fatalf("%d replicas were rebalanced while a member was unreachable", got)
		}
		nodetest.StartNodes(t, dead)
		awaitEven(t, c, 5)
	})
}
