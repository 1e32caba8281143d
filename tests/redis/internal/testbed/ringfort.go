package testbed

import (
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/ringfort/ringfort/cluster/local"
	"github.com/ringfort/ringfort/shardmap"
	"github.com/ringfort/ringfort/tests/harness"
)

const (
	// firstPort keeps the nodes away from those of other tests and of users.
	firstPort = 21500
	// timeout bounds every wait for a server.
	timeout = time.Minute
)

// Cluster is a set of Ringfort nodes. Its methods never kill the first one.
type Cluster struct {
	*harness.Cluster
	Nodes []local.NodeStatus
}

// StartRingfort starts three nodes, with certificates and access control if they are to be secure.
func StartRingfort(t *testing.T, secure bool) *Cluster {
	t.Helper()
	return StartRingfortWith(t, local.Config{Nodes: 3, FirstPort: firstPort, Secure: secure})
}

// StartRingfortWithOneShard starts three nodes with the layout that kvctl cluster init gives them.
func StartRingfortWithOneShard(t *testing.T) *Cluster {
	t.Helper()
	return StartRingfortWith(t, local.Config{Nodes: 3, Shards: 1, FirstPort: firstPort})
}

// StartRingfortWith starts any cluster. Those that run at the same time need different first ports.
func StartRingfortWith(t *testing.T, cfg local.Config) *Cluster {
	t.Helper()
	c := harness.New(t, t.TempDir(), cfg)
	nodes, err := c.Status(t.Context())
	harness.Check(t, err)
	c.Env = append(c.Env, "RINGFORT_ENDPOINTS="+nodes[0].Address, "RINGFORT_TIMEOUT="+timeout.String())
	return &Cluster{c, nodes}
}

// PlainPorts returns the address of each node's plain Redis port.
func (c *Cluster) PlainPorts() (addresses []string) {
	for _, n := range c.Nodes {
		addresses = append(addresses, n.RedisAddress)
	}
	return addresses
}

// shardOf returns the shard that has a key, once that shard has a leader.
func (c *Cluster) shardOf(key string) (found harness.Shard) {
	c.T.Helper()
	slot := shardmap.SlotOf([]byte(key))
	harness.Eventually(c.T, "a leader for "+key, timeout, func() bool {
		for _, s := range c.DataShards() {
			if s.From <= slot && slot < s.To {
				found = s
			}
		}
		return found.Leader.Name != ""
	})
	return found
}

// PlainPortsFor returns the plain ports of the leader of a key's shard, and of one of its followers.
func (c *Cluster) PlainPortsFor(key string) (leader, follower string) {
	c.T.Helper()
	s := c.shardOf(key)
	for _, r := range s.Replicas {
		if r.Node != s.Leader.Name {
			follower = c.Node(r.Node).RedisAddress
		}
	}
	return c.Node(s.Leader.Name).RedisAddress, follower
}

// Split moves a key to a new shard.
func (c *Cluster) Split(key string) {
	c.T.Helper()
	c.SplitBefore(key, 0)
}

// SplitBefore moves a key to a new shard that begins a number of slots before the key's own.
func (c *Cluster) SplitBefore(key string, slots int) {
	c.T.Helper()
	c.Must(0, "shard", "split", fmt.Sprint(c.shardOf(key).ID), "--at", strconv.Itoa(int(shardmap.SlotOf([]byte(key)))-slots))
}

// MoveLeader has a node other than the first lead the shard of a key, and returns its name. If one
// does already, nothing changes.
func (c *Cluster) MoveLeader(key string) (leader string) {
	c.T.Helper()
	s := c.shardOf(key)
	if s.Leader.Name != c.Nodes[0].Name {
		return s.Leader.Name
	}
	c.Must(0, "cluster", "move-leader", fmt.Sprint(s.ID), "--to", c.Nodes[1].Name)
	return c.Nodes[1].Name
}

// KillLeader sends SIGKILL to the node that leads the shard of a key.
func (c *Cluster) KillLeader(key string) {
	c.T.Helper()
	harness.Check(c.T, c.Kill(c.T.Context(), c.MoveLeader(key)))
}
