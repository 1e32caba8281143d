package storetest

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/test/bufconn"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// Cluster is stores on in-memory disks, joined by in-memory connections.
// It lives in one synctest bubble.
type Cluster struct {
	T     *testing.T
	Nodes map[shardmap.NodeID]*Node
	Mu    sync.Mutex
	cut   map[shardmap.NodeID]bool // neither sends nor is sent to
	deaf  map[shardmap.NodeID]bool // as cut, but for ReadIndex rounds
	drop  func(from, to shardmap.NodeID, m *peerv1.Message) bool
	slow  time.Duration // what every message takes
	Mute  bool          // ReadIndex rounds get lost
	Seen  func(from, to shardmap.NodeID, m *peerv1.Message)
	Gag   func(from shardmap.NodeID, m *peerv1.SnapshotAnswer) bool // breaks the stream instead of an answer
}

// NewCluster starts the nodes 1 to n without shards, and stops them when the test ends.
func NewCluster(t *testing.T, n int) *Cluster {
	c := &Cluster{T: t, Nodes: make(map[shardmap.NodeID]*Node), cut: make(map[shardmap.NodeID]bool),
		deaf: make(map[shardmap.NodeID]bool)}
	for i := 1; i <= n; i++ {
		c.Nodes[NodeID(i)] = &Node{Cluster: c, ID: NodeID(i), FS: vfs.NewCrashableMem(), Fail: new(failpoint.Set), Died: make(chan error, 1)}
	}
	for _, node := range c.Nodes {
		node.lis = bufconn.Listen(1 << 20)
	}
	for _, node := range c.Nodes {
		node.Start()
	}
	t.Cleanup(c.Stop)
	return c
}

// Stop stops all running nodes.
func (c *Cluster) Stop() {
	for _, n := range c.Nodes {
		n.Stop()
	}
}

// Await lets virtual time pass until a condition holds.
func (c *Cluster) Await(what string, limit time.Duration, holds func() bool) {
	c.T.Helper()
	for end := time.Now().Add(limit); !holds(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			c.T.Fatalf("not within %v: %s", limit, what)
		}
	}
}

// Agree waits until all running replicas of a shard have the same state, and show it:
// what is in the database is shown to watches and session reads a moment later.
func (c *Cluster) Agree(shard shardmap.ShardID) {
	c.T.Helper()
	c.Await(fmt.Sprintf("shard %d: replicas agree", shard), time.Minute, func() bool {
		seen := make(map[[2]uint64]bool)
		for _, n := range c.Nodes {
			g, ok := n.Store.Group(shard)
			if !ok {
				return false
			}
			index, hash, err := g.Applied().Hash()
			if err != nil || g.Applied().Current().Index < index {
				return false
			}
			seen[[2]uint64{index, hash}] = true
		}
		return len(seen) == 1
	})
}

// Known waits until every replica of a shard has heard who leads it. Until then one
// refuses reads that only a leader could settle, whatever was acknowledged meanwhile.
func (c *Cluster) Known(shard shardmap.ShardID) {
	c.T.Helper()
	c.Await(fmt.Sprintf("shard %d: all replicas know the leader", shard), time.Minute, func() bool {
		leader := c.Leader(shard).Node()
		for _, n := range c.Nodes {
			if g, ok := n.Store.Group(shard); ok {
				if h, known := g.Leader(); !known || h.Node != leader {
					return false
				}
			}
		}
		return true
	})
}

// Record returns the descriptor of a new shard with a voter on each of the nodes.
func Record(shard shardmap.ShardID, arc shardmap.Arc, nodes ...int) shardmap.Record {
	rec := shardmap.Record{Shard: shard, Arc: arc, ArcEpoch: 1, MemberEpoch: 1}
	for i, n := range nodes {
		rec.Replicas = append(rec.Replicas, shardmap.Replica{
			ID: shardmap.ReplicaID(uint64(shard)*100 + uint64(i)), Node: NodeID(n), Role: shardmap.Voter,
		})
	}
	return rec
}

// Create creates shards that have a replica on every node.
func (c *Cluster) Create(records ...shardmap.Record) {
	for _, n := range c.Nodes {
		if err := n.Store.Create(context.Background(), records); err != nil {
			c.T.Fatalf("create on %s: %v", n.ID, err)
		}
	}
}

// Leader waits, in virtual time, for a ready leader of the shard.
func (c *Cluster) Leader(shard shardmap.ShardID, except ...shardmap.NodeID) *group.Group {
	c.T.Helper()
	for range 20000 {
		for id, n := range c.Nodes {
			if n.Store == nil || len(except) > 0 && id == except[0] {
				continue
			}
			if g, ok := n.Store.Group(shard); ok && g.Status().Ready {
				return g
			}
		}
		time.Sleep(time.Millisecond)
	}
	c.T.Fatalf("shard %d: no ready leader within 20 s", shard)
	return nil
}

// WholeRing is all data slots.
var WholeRing = shardmap.Arc{From: 0, To: shardmap.Slots}

// LeaveSweepsToReads restarts the nodes without cleanup in the background.
func (c *Cluster) LeaveSweepsToReads() {
	for _, n := range c.Nodes {
		n.Stop()
		n.Listen()
		others := n.Tune
		n.Tune = func(o *raftstore.Options) {
			if others != nil {
				others(o)
			}
			o.Hooks.CleanupEvery = 24 * time.Hour
		}
	}
	for _, n := range c.Nodes {
		n.Start()
	}
}

// All returns the nodes.
func (c *Cluster) All() (all []*Node) {
	for _, n := range c.Nodes {
		all = append(all, n)
	}
	return all
}

// OtherFollower returns the node that neither leads nor is the given one.
func (c *Cluster) OtherFollower(leader *group.Group, not *Node) *Node {
	for _, n := range c.Nodes {
		if n != not && n.Store != StoreOf(leader) {
			return n
		}
	}
	return nil
}

// Follower is a replica of the shard that does not lead.
func (c *Cluster) Follower(shard shardmap.ShardID) *group.Group {
	c.T.Helper()
	leader := c.Leader(shard)
	for _, n := range c.Nodes {
		if g, ok := n.Store.Group(shard); ok && g != leader {
			return g
		}
	}
	c.T.Fatal("no follower")
	return nil
}

// Holdable makes a node whose apply loop can be held.
func (c *Cluster) Holdable(n *Node) (hold func() (release func())) {
	var gate atomic.Pointer[chan struct{}]
	n.Stop()
	n.Tune = func(o *raftstore.Options) {
		o.Hooks.BeforeApply = func(shardmap.ShardID) {
			if ch := gate.Load(); ch != nil {
				<-*ch
			}
		}
	}
	n.Listen()
	n.Start()
	return func() func() {
		ch := make(chan struct{})
		gate.Store(&ch)
		return func() {
			gate.Store(nil)
			close(ch)
		}
	}
}

// DistantRoundTrip is long enough for ReadIndex rounds to overlap.
const DistantRoundTrip = 10 * time.Millisecond

// Ready is any replica that would take a request now.
func (c *Cluster) Ready(shard shardmap.ShardID) *group.Group {
	for _, n := range c.Nodes {
		c.Mu.Lock()
		store := n.Store
		c.Mu.Unlock()
		if store == nil {
			continue
		}
		if g, ok := store.Group(shard); ok && g.Status().Ready {
			return g
		}
	}
	return nil
}

// Total adds up one counter over the nodes that run.
func (c *Cluster) Total(of func(raftstore.Counters) uint64) (sum uint64) {
	for _, n := range c.Nodes {
		if n.Store != nil {
			sum += of(n.Store.Counters())
		}
	}
	return sum
}

// Restarts counts the restarts in place on all nodes.
func (c *Cluster) Restarts() uint64 {
	return c.Total(func(s raftstore.Counters) uint64 { return s.GroupRestarts })
}

// Writable waits until some replica takes and commits a write.
func (c *Cluster) Writable(shard shardmap.ShardID, limit time.Duration) {
	c.T.Helper()
	c.Await(fmt.Sprintf("shard %d takes writes", shard), limit, func() bool {
		g := c.Ready(shard)
		if g == nil {
			return false
		}
		done := make(chan error, 1)
		g.Propose(&replica.Write{
			Ops:      []state.Op{{Kind: state.OpPut, Key: []byte("probe"), Value: []byte("v")}},
			Deadline: time.Now().Add(100 * time.Millisecond),
			Done:     func(_ []state.Result, _ uint64, err error) { done <- err },
		})
		return <-done == nil
	})
}
