package nodetest

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

// WithAdmin gives every node an admin listener.
func WithAdmin(_ int, c *config.Config) { c.AdminListen = c.Name + ".test:7481" }

// WithPlacement is a configuration with which replicas follow the nodes.
func WithPlacement(_ int, c *config.Config) {
	c.RepairAfter, c.Balance, c.Copysets = time.Minute, true, placement.AsFormed
}

// WithSeeds configures a node to join through the given ones.
func WithSeeds(s ...*Server) func(*config.Config) {
	return func(c *config.Config) {
		c.Join = nil
		for _, seed := range s {
			c.Join = append(c.Join, seed.Address())
		}
	}
}

// SmallDisk is a disk size that a test can fill, and LowSpace a threshold that suits it.
const (
	SmallDisk = 400 << 20
	LowSpace  = 16 << 20
)

// Rand returns a random source with a fixed seed.
func Rand(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, seed)) }

// StartNodes starts nodes, one after another.
func StartNodes(t *testing.T, servers ...*Server) {
	t.Helper()
	for _, s := range servers {
		if err := s.Start(); err != nil {
			t.Fatal(err)
		}
	}
}

// StopNodes stops nodes gracefully, one after another.
func StopNodes(t *testing.T, servers ...*Server) {
	t.Helper()
	for _, s := range servers {
		if err := s.Stop(); err != nil {
			t.Fatal(err)
		}
	}
}

// Restart stops a node gracefully and starts it again.
func Restart(t *testing.T, s *Server) {
	t.Helper()
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
}

// JoinNode adds a new node through a running one.
func (c *Cluster) JoinNode(t *testing.T, through *Server) *Server {
	t.Helper()
	s := c.Add()
	s.Configure(WithSeeds(through))
	StartNodes(t, s)
	Await(t, s.Name+" joins", func() bool {
		_, member := s.Node().Map().Node(s.Node().Self().ID)
		return member
	})
	return s
}

// LoseNodes crashes nodes and waits until gossip has noticed.
func LoseNodes(servers ...*Server) {
	for _, s := range servers {
		s.Crash(100, Rand(1))
	}
	time.Sleep(20 * time.Second)
}

// RemoveNode has a node taken out of the cluster.
func (c *Cluster) RemoveNode(t *testing.T, s *Server) error {
	t.Helper()
	conn := c.Conn(c.Leader(shardmap.SystemShard).Index)
	defer conn.Close()
	_, err := adminv1.NewAdminClient(conn).RemoveNode(t.Context(), &adminv1.RemoveNodeRequest{Node: string(s.Node().Self().ID)})
	return wire.ErrorFromStatus(err, wire.MaybeSent)
}

// FinishUpgrade asks for it, and returns the level that the cluster then has.
func (c *Cluster) FinishUpgrade(t *testing.T, without ...string) (uint32, error) {
	t.Helper()
	conn := c.Conn(c.Leader(shardmap.SystemShard).Index)
	defer conn.Close()
	resp, err := adminv1.NewAdminClient(conn).FinishUpgrade(t.Context(), &adminv1.FinishUpgradeRequest{Without: without})
	return resp.GetLevel(), wire.ErrorFromStatus(err, wire.MaybeSent)
}

// EachLink applies a change, such as Network.CutBoth, to every link between two groups of nodes.
func EachLink(these, those []*Server, change func(a, b int)) {
	for _, a := range these {
		for _, b := range those {
			change(a.Index, b.Index)
		}
	}
}

// ReplicaSets returns the distinct sets of nodes that hold data shards in the first node's map.
func (c *Cluster) ReplicaSets() (sets []string) {
	for _, rec := range c.Servers[0].Node().Map().Records() {
		var nodes []string
		for _, r := range rec.Replicas {
			nodes = append(nodes, r.Node.Short())
		}
		if slices.Sort(nodes); rec.Shard != shardmap.SystemShard {
			sets = append(sets, strings.Join(nodes, "+"))
		}
	}
	slices.Sort(sets)
	return slices.Compact(sets)
}
