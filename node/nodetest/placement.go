package nodetest

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// AskController asks whoever leads the system shard, looking for it again while it changes.
func AskController[R any](t *testing.T, c *Cluster, ask func(context.Context, adminv1.AdminClient) (R, error)) (R, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for {
		if leader := c.Leader(shardmap.SystemShard); leader != nil {
			conn := c.Conn(leader.Index)
			resp, err := ask(ctx, adminv1.NewAdminClient(conn))
			_ = conn.Close()
			if err = wire.ErrorFromStatus(err, wire.MaybeSent); !errors.Is(err, kverr.NotLeader) || ctx.Err() != nil {
				return resp, err
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// SystemAdmin calls the node that leads the system shard.
func (c *Cluster) SystemAdmin(t *testing.T, call func(adminv1.AdminClient) error) error {
	t.Helper()
	conn := c.Conn(c.Leader(shardmap.SystemShard).Index)
	defer conn.Close()
	return wire.ErrorFromStatus(call(adminv1.NewAdminClient(conn)), wire.MaybeSent)
}

// Holders are the servers with a replica of a shard, by what runs there.
func (c *Cluster) Holders(shard shardmap.ShardID) (with, without []*Server) {
	for _, s := range c.Servers {
		if _, ok := s.Node().Store().Group(shard); ok {
			with = append(with, s)
		} else {
			without = append(without, s)
		}
	}
	return with, without
}

// ReplicaID returns the ID of a node's running replica.
func ReplicaID(t *testing.T, s *Server, shard shardmap.ShardID) shardmap.ReplicaID {
	t.Helper()
	g, runs := s.Node().Store().Group(shard)
	if !runs {
		t.Fatalf("no replica of shard %d runs on %s", shard, s.Name)
	}
	return g.Replica()
}

// LeadBy transfers the leadership of a shard to a node, and waits for that.
func (c *Cluster) LeadBy(t *testing.T, shard shardmap.ShardID, s *Server) {
	t.Helper()
	Await(t, s.Name+" leads", func() bool {
		leader := c.Leader(shard)
		if leader != nil && leader != s {
			g, _ := leader.Node().Store().Group(shard)
			_ = g.TransferLeadership(t.Context(), s.Node().Self().ID) // retried
		}
		return leader == s
	})
}

// Move has a replica moved, by whoever leads the system shard.
func (c *Cluster) Move(t *testing.T, shard shardmap.ShardID, from, to *Server) (*adminv1.MoveReplicaResponse, error) {
	t.Helper()
	return AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.MoveReplicaResponse, error) {
		return admin.MoveReplica(ctx, &adminv1.MoveReplicaRequest{
			Shard: uint64(shard), FromNode: string(from.Node().Self().ID), ToNode: string(to.Node().Self().ID),
		})
	})
}

// PlaceOn moves the replicas of a shard to the given nodes.
func (c *Cluster) PlaceOn(t *testing.T, shard shardmap.ShardID, nodes ...*Server) {
	t.Helper()
	with, _ := c.Holders(shard)
	free := slices.DeleteFunc(slices.Clone(nodes), func(s *Server) bool { return slices.Contains(with, s) })
	for i, from := range slices.DeleteFunc(with, func(s *Server) bool { return slices.Contains(nodes, s) }) {
		if _, err := c.Move(t, shard, from, free[i]); err != nil {
			t.Fatal(err)
		}
	}
}

// SetFactor changes the replication factor.
func (c *Cluster) SetFactor(t *testing.T, factor int) error {
	t.Helper()
	_, err := AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.SetReplicationFactorResponse, error) {
		return admin.SetReplicationFactor(ctx, &adminv1.SetReplicationFactorRequest{ReplicationFactor: uint32(factor)})
	})
	return err
}

// Split has a shard split, by whoever leads the system shard.
func (c *Cluster) Split(t *testing.T, req *adminv1.SplitShardRequest) (*adminv1.SplitShardResponse, error) {
	t.Helper()
	return AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.SplitShardResponse, error) {
		return admin.SplitShard(ctx, req)
	})
}

// StartWithUnledSplit is a cluster of three in which shard 3, which the first split makes, has no leader
// before elect is called.
func StartWithUnledSplit(t *testing.T) (c *Cluster, elect func()) {
	var heard atomic.Bool
	c = Start(t, Options{Logger: Logger(), Nodes: 3, Shards: 1, Intercept: func(int) transport.Intercept {
		return func(_ shardmap.NodeID, m *peerv1.Message, send func(*peerv1.Message)) {
			if m.GetGroup() != 3 || heard.Load() {
				send(m)
			}
		}
	}})
	return c, func() { heard.Store(true) }
}

// Merge has a shard merged with its neighbour, by whoever leads the system shard.
func (c *Cluster) Merge(t *testing.T, req *adminv1.MergeShardRequest) (*adminv1.MergeShardResponse, error) {
	t.Helper()
	return AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.MergeShardResponse, error) {
		return admin.MergeShard(ctx, req)
	})
}

// BeginMerge does what a controller does before the decision.
func (c *Cluster) BeginMerge(t *testing.T, left, right shardmap.ShardID) state.Merge {
	t.Helper()
	// The real controller would roll this merge back. Let it finish the passes that earlier changes
	// have caused, after which it waits for several seconds.
	time.Sleep(time.Second)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	l, _ := c.Leader(left).Node().Store().Group(left)
	r, _ := c.Leader(right).Node().Store().Group(right)
	system, _ := c.Leader(shardmap.SystemShard).Node().Store().Group(shardmap.SystemShard)
	plan := state.Merge{Step: state.MergeFreeze, Left: l.Record(), Right: r.Record()}
	entry := registry.MergeEntry(plan.Left, plan.Right)
	done := make(chan error, 1)
	system.Propose(&replica.Write{
		Ops: []state.Op{{Kind: state.OpPut, Key: entry.Key, Value: entry.Value}}, Deadline: time.Now().Add(5 * time.Second),
		Done: func(_ []state.Result, _ uint64, err error) { done <- err },
	})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if _, err := r.Merge(ctx, plan); err != nil {
		t.Fatal(err)
	}
	for _, s := range c.Servers {
		if err := s.Node().Store().MergeReady(ctx, plan); err != nil {
			t.Fatal(err)
		}
	}
	return plan
}
