package nodetest

import (
	"context"
	"errors"
	"testing"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/node/membership/generation"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// LoseReplicas quarantines all replicas of a shard, and leaves their nodes running.
func (c *Cluster) LoseReplicas(shard shardmap.ShardID) {
	for _, s := range c.Servers {
		if g, here := s.Node().Store().Group(shard); here {
			s.Node().Store().Quarantine(g, errors.New("damaged by the test"))
		}
	}
}

// ForkN1 leaves n1 with a write that n2 and n3 have replaced with another, and returns the replica of
// shard 2 that n1 has quarantined. With sameTerm, both writes have the same index and term.
func (c *Cluster) ForkN1(t *testing.T, sameTerm bool) (diverged raftstore.Quarantined) {
	n1, n2, n3 := c.Servers[0], c.Servers[1], c.Servers[2]
	if sameTerm {
		c.LeadBy(t, 2, n2) // so both sides hold an election
	} else {
		c.LeadBy(t, 2, n1)
	}
	c.LeadBy(t, shardmap.SystemShard, n1)
	time.Sleep(time.Second)
	image := n3.Image()
	n2.Crash(0, nil)
	c.Client(t, 0).MustPut("k", "lost")
	time.Sleep(time.Second)
	n3.Crash(0, nil)
	StopNodes(t, n1)
	n3.SetImage(image)
	n3.Configure(func(c *config.Config) { c.AllowStaleData = true })
	StartNodes(t, n2, n3)
	c.Client(t, 1).MustPut("k", "kept")
	c.AwaitServed(t)
	if sameTerm { // whoever needed more elections, n1 must not depose the others
		for _, s := range []*Server{n2, n3, n2, n3, n2} {
			c.LeadBy(t, 2, s)
		}
	}
	StartNodes(t, n1)
	Await(t, "n1 quarantines its replica", func() bool { return len(n1.Node().Store().Quarantined()) > 0 })
	if diverged = n1.Node().Store().Quarantined()[0]; diverged.Shard != 2 || !diverged.Diverged() {
		t.Fatalf("quarantined: %+v", diverged)
	}
	return diverged
}

// WantStale starts a node, which must exit because its data is stale and must not start again.
func WantStale(t *testing.T, s *Server) {
	t.Helper()
	err := s.Start()
	if err == nil {
		time.Sleep(generation.Interval / 2) // it must not take until the periodic exchange
		err = s.Stop()
	}
	if !errors.Is(err, generation.ErrStale) {
		t.Fatalf("%s exited with %v, want a stale data directory", s.Name, err)
	}
	if err := s.Start(); !errors.Is(err, generation.ErrStale) {
		t.Fatalf("the next start of %s: %v", s.Name, err)
	}
}

// Hashes asks the nodes for the hashes of a shard's replicas at one index, as
// kvctl does.
func (c *Cluster) Hashes(t *testing.T, shard shardmap.ShardID, id byte) map[string]*adminv1.VerifyReplicaResponse {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	raw := make([]byte, 16)
	raw[0] = id
	streams := map[string]adminv1.Admin_VerifyReplicaClient{}
	for i, s := range c.Servers {
		stream, err := c.Client(t, i).VerifyReplica(ctx, &adminv1.VerifyReplicaRequest{Shard: uint64(shard), Id: raw})
		if err != nil {
			t.Fatal(err)
		}
		first, err := stream.Recv()
		if err != nil || first.GetStage() != adminv1.VerifyStage_VERIFY_STAGE_WAITING || first.GetNodeId() != string(s.Node().Self().ID) {
			t.Fatalf("%v, %v", first, err)
		}
		streams[s.Name] = stream
	}
	leader := c.Leader(shard)
	if _, err := c.Client(t, leader.Index).ProposeVerify(ctx, &adminv1.ProposeVerifyRequest{Shard: uint64(shard), Id: raw}); err != nil {
		t.Fatal(err)
	}
	found := map[string]*adminv1.VerifyReplicaResponse{}
	for name, stream := range streams {
		for found[name].GetStage() != adminv1.VerifyStage_VERIFY_STAGE_HASHED {
			said, err := stream.Recv()
			if err != nil {
				t.Fatal(err)
			}
			found[name] = said
		}
	}
	return found
}

// Rebuild asks the controller to replace a node's replica.
func (c *Cluster) Rebuild(t *testing.T, shard shardmap.ShardID, s *Server, replica shardmap.ReplicaID) error {
	t.Helper()
	_, err := AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.RebuildReplicaResponse, error) {
		return admin.RebuildReplica(ctx, &adminv1.RebuildReplicaRequest{Shard: uint64(shard), Node: string(s.Node().Self().ID), Replica: uint64(replica)})
	})
	return err
}

// RecoverShard asks a node; replica 0 only looks.
func (c *Cluster) RecoverShard(t *testing.T, through *Server, shard shardmap.ShardID, replica uint64) (*adminv1.RecoverShardResponse, error) {
	t.Helper()
	conn := c.Conn(through.Index)
	defer conn.Close()
	resp, err := adminv1.NewAdminClient(conn).RecoverShard(t.Context(), &adminv1.RecoverShardRequest{Shard: uint64(shard), Replica: replica, By: "test"})
	return resp, wire.ErrorFromStatus(err, wire.MaybeSent)
}

// RecoverFound recovers a shard from the replica that a look finds.
func (c *Cluster) RecoverFound(t *testing.T, shard shardmap.ShardID) {
	t.Helper()
	found, err := c.RecoverShard(t, c.Leader(shardmap.SystemShard), shard, 0)
	if err == nil {
		_, err = c.RecoverShard(t, c.Leader(shardmap.SystemShard), shard, found.GetBest())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// RecoverSystemOn recovers the system shard from a survivor's replica.
func (c *Cluster) RecoverSystemOn(t *testing.T, survivor *Server) {
	t.Helper()
	if _, err := c.RecoverShard(t, survivor, shardmap.SystemShard, uint64(ReplicaID(t, survivor, shardmap.SystemShard))); err != nil {
		t.Fatal(err)
	}
}

// Recreate asks the controller to recreate a lost shard. Without confirm it is a dry run.
func (c *Cluster) Recreate(t *testing.T, shard shardmap.ShardID, confirm bool) (*adminv1.RecreateShardResponse, error) {
	t.Helper()
	return AskController(t, c, func(ctx context.Context, admin adminv1.AdminClient) (*adminv1.RecreateShardResponse, error) {
		return admin.RecreateShard(ctx, &adminv1.RecreateShardRequest{Shard: uint64(shard), Confirm: confirm})
	})
}

// MustRecreate recreates a lost shard and returns its successor.
func (c *Cluster) MustRecreate(t *testing.T, shard shardmap.ShardID) shardmap.ShardID {
	t.Helper()
	resp, err := c.Recreate(t, shard, true)
	if err != nil {
		t.Fatal(err)
	}
	return shardmap.ShardID(resp.GetNewShard())
}

// RebuildSystem asks all running nodes at once to rebuild the system shard. Exactly one must do so.
func (c *Cluster) RebuildSystem(t *testing.T, admin func(index int) adminv1.AdminClient) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	results, asked, rebuilt := make(chan error), 0, 0
	for _, s := range c.Servers {
		if s.Up() {
			asked++
			node := admin(s.Index)
			go func() {
				_, err := node.RecreateShard(ctx, &adminv1.RecreateShardRequest{Shard: uint64(shardmap.SystemShard), Confirm: true})
				results <- wire.ErrorFromStatus(err, wire.MaybeSent)
			}()
		}
	}
	var refusals error
	for range asked {
		err := <-results
		if refusals = errors.Join(refusals, err); err == nil {
			rebuilt++
		} else if !errors.Is(err, kverr.Conflict) {
			t.Errorf("a node neither rebuilt the system shard nor refused to: %v", err)
		}
	}
	if rebuilt != 1 {
		t.Fatalf("%d nodes rebuilt the system shard: %v", rebuilt, refusals)
	}
}
