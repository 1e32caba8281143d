package lifecycle

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

func TestLeaderCrashLosesNothingAndIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger()})
		leader := c.Leader(2)
		other := c.Servers[(leader.Index+1)%3]
		client := c.Client(t, other.Index)
		for k := range 20 {
			client.MustPut(fmt.Sprintf("key%d", k), "before")
		}
		crashed := time.Now()
		leader.Crash(30, nodetest.Rand(1))
		for k := range 20 {
			client.WantValue(fmt.Sprintf("key%d", k), "before")
		}
		client.MustPut("key0", "after")
		// Raft looks for a silent leader once or twice per election timeout, so it may take
		// three of them; and the first to notice is refused by whoever has not yet, and asks
		// again after one or two more. Raft's own backoff would take ten seconds.
		if gap := time.Since(crashed); gap > 5*time.Second {
			t.Errorf("keys could not be served for %v", gap)
		}
		st := client.Status()
		for _, n := range st.GetNodes() {
			if down := n.GetNode().GetName() == leader.Name; n.GetReachable() == down || (n.GetNote() == "does not answer") != down {
				t.Errorf("node %+v", n)
			}
		}
		if err := leader.Start(); err != nil {
			t.Fatal(err)
		}
		c.AwaitServed(t)
		back := c.Client(t, leader.Index)
		back.WantValue("key0", "after")
		back.WantValue("key7", "before")
	})
}

// Where a machine refuses connections, its process has ended: nobody waits for the election timeout.
func TestShardsOfAnEndedProcessHaveLeadersAtOnce(t *testing.T) {
	const timeout = 10 * time.Second
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 6, Configure: func(_ int, c *config.Config) { c.ElectionTimeout = timeout }})
		ended := c.Servers[0] // its machine goes on
		client := c.Client(t, 1)
		for k := range 20 {
			client.MustPut(fmt.Sprintf("key%d", k), "before")
		}
		crashed := time.Now()
		ended.Crash(30, nodetest.Rand(1))
		for k := range 20 {
			client.MustPut(fmt.Sprintf("key%d", k), "after")
		}
		if gap := time.Since(crashed); gap > timeout/2 {
			t.Errorf("keys could not be written for %v", gap)
		}
	})
}

func TestAllNodesCrashAtOnce(t *testing.T) {
	for seed := range uint64(5) {
		synctest.Test(t, func(t *testing.T) {
			c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Seed: seed})
			client := c.Client(t, 0)
			for k := range 20 {
				client.MustPut(fmt.Sprintf("key%d", k), fmt.Sprint(seed))
			}
			random := nodetest.Rand(seed)
			for _, s := range c.Servers {
				s.Crash(random.IntN(101), random)
			}
			for _, s := range c.Servers {
				if err := s.Start(); err != nil {
					t.Fatal(err)
				}
			}
			c.AwaitServed(t)
			client = c.Client(t, 1)
			for k := range 20 {
				client.WantValue(fmt.Sprintf("key%d", k), fmt.Sprint(seed))
			}
		})
	}
}

// A graceful stop hands leaderships over: no key waits for an election.
func TestGracefulStopHandsLeadershipsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Shards: 4})
		leaving := c.Leader(2)
		client := c.Client(t, (leaving.Index+1)%3)
		for k := range 20 {
			client.MustPut(fmt.Sprintf("key%d", k), "v")
		}
		began := time.Now()
		if err := leaving.Stop(); err != nil {
			t.Fatal(err)
		}
		for k := range 20 {
			client.MustPut(fmt.Sprintf("key%d", k), "w")
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("stop and first writes after it took %v", took)
		}
		if err := leaving.Start(); err != nil {
			t.Fatal(err)
		}
		c.AwaitServed(t)
	})
}

// All nodes come back at other addresses at once; the seed in --join and gossip
// bring them together, and the registry learns the new addresses.
func TestNodesRestartAtOtherAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger()})
		c.Client(t, 0).MustPut("key", "value")
		for i, s := range c.Servers {
			if err := s.Stop(); err != nil {
				t.Fatal(err)
			}
			s.Move(fmt.Sprintf("moved%d.test:1", i), fmt.Sprintf("moved%d.test:2", i))
		}
		for _, s := range c.Servers {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		nodetest.Await(t, "the new addresses in every map", func() bool {
			for _, s := range c.Servers {
				for _, other := range c.Servers {
					entry, ok := s.Node().Map().Node(other.Node().Self().ID)
					if !ok || entry != other.Node().Self() {
						return false
					}
				}
			}
			return true
		})
		c.Client(t, 2).WantValue("key", "value")
	})
}

// The stored copy of the map is enough to find the others when gossip tells
// nothing.
func TestStoredMapFindsPeersWithoutGossip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger()})
		c.Client(t, 0).MustPut("key", "value")
		for _, s := range c.Servers {
			if err := s.Stop(); err != nil {
				t.Fatal(err)
			}
		}
		c.SilenceGossip(true)
		for _, s := range c.Servers {
			if err := s.Start(); err != nil {
				t.Fatal(err)
			}
		}
		c.AwaitServed(t)
		c.Client(t, 1).WantValue("key", "value")
	})
}

// A node cut off from the others learns of a newer map when it is back, although
// it holds no replica of the system shard.
func TestMapReachesNodesWithoutASystemReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger(), Nodes: 4, ReplicationFactor: 3})
		var outsider *nodetest.Server
		for _, s := range c.Servers {
			if _, ok := s.Node().Store().Group(shardmap.SystemShard); !ok {
				outsider = s
			}
		}
		for _, s := range c.Servers {
			if s != outsider {
				c.Network.CutBoth(outsider.Index, s.Index)
			}
		}
		moved := c.Servers[(outsider.Index+1)%4]
		before := outsider.Node().Map().Epoch()
		if err := moved.Stop(); err != nil {
			t.Fatal(err)
		}
		moved.Move("moved.test:1", "moved.test:2")
		if err := moved.Start(); err != nil {
			t.Fatal(err)
		}
		third := c.Servers[(outsider.Index+2)%4]
		nodetest.Await(t, "the change among the others", func() bool { return third.Node().Map().Epoch() > before })
		if outsider.Node().Map().Epoch() != before {
			t.Fatal("the cut let a map through")
		}
		for _, s := range c.Servers {
			c.Network.HealBoth(outsider.Index, s.Index)
		}
		healed := time.Now()
		nodetest.Await(t, "the newest map", func() bool {
			entry, _ := outsider.Node().Map().Node(moved.Node().Self().ID)
			return entry.Address == "moved.test:1"
		})
		// The old connections may have to be found dead first.
		if took := time.Since(healed); took > 15*time.Second {
			t.Errorf("took %v", took)
		}
	})
}

// A failing log disk takes the node out of service at once; the others go on.
func TestP10FatalDiskTakesTheNodeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.Start(t, nodetest.Options{Logger: nodetest.Logger()})
		sick := c.Leader(2)
		client := c.Client(t, (sick.Index+1)%3)
		client.MustPut("key", "before")
		sick.BreakDisk(nil)
		for i := range 40 { // some of these go to shards that the node leads
			client.MustPut(fmt.Sprintf("key%d", i), "v")
		}
		nodetest.Await(t, "the node's end", func() bool { return sick.Fatal() != nil })
		sick.Crash(0, nil)
		for i := range 40 {
			client.WantValue(fmt.Sprintf("key%d", i), "v")
		}
	})
}
