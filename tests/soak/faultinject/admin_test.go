package faultinject

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
)

// ask calls one node's admin service.
func (c *cluster) ask(n node, call func(context.Context, adminv1.AdminClient) error) error {
	c.t.Helper()
	conn, err := grpc.NewClient(n.Address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()
	return call(ctx, adminv1.NewAdminClient(conn))
}

// status is the cluster as one node sees it, nil when it cannot say.
func (c *cluster) status(through node) (answer *adminv1.ClusterStatusResponse) {
	c.t.Helper()
	err := c.ask(through, func(ctx context.Context, a adminv1.AdminClient) (err error) {
		answer, err = a.ClusterStatus(ctx, &adminv1.ClusterStatusRequest{})
		return err
	})
	if err != nil {
		return nil
	}
	return answer
}

// leader is the name of the node that leads a shard, as another node sees it.
func (c *cluster) leader(shard uint64, through node) string {
	c.t.Helper()
	answer := c.status(through)
	for _, s := range answer.GetShards() {
		if s.GetRecord().GetShard() != shard || !s.GetReady() {
			continue
		}
		for _, n := range answer.GetNodes() {
			if n.GetNode().GetId() == s.GetLeaderNode() {
				return n.GetNode().GetName()
			}
		}
	}
	return ""
}

// aLeader is a node that leads a data shard, and the shard.
func (c *cluster) aLeader() (n node, shard uint64) {
	c.t.Helper()
	eventually(c.t, "a leader", func() bool {
		for _, s := range c.status(c.nodes[0]).GetShards() {
			if id := s.GetRecord().GetShard(); id > 1 && s.GetReady() {
				if name := c.leader(id, c.nodes[0]); name != "" {
					n, shard = c.named(name), id
					return true
				}
			}
		}
		return false
	})
	return n, shard
}

// served wants every shard to be led, as all nodes see it.
func (c *cluster) served() {
	c.t.Helper()
	eventually(c.t, "all shards are served", func() bool {
		for _, n := range c.nodes {
			answer := c.status(n)
			if answer == nil {
				return false
			}
			for _, s := range answer.GetShards() {
				if !s.GetReady() {
					return false
				}
			}
			for _, other := range answer.GetNodes() {
				if !other.GetReachable() || !other.GetAlive() {
					return false
				}
			}
		}
		return true
	})
}

func (c *cluster) logLevel(n node, level string) {
	c.t.Helper()
	err := c.ask(n, func(ctx context.Context, a adminv1.AdminClient) error {
		_, err := a.LogLevel(ctx, &adminv1.LogLevelRequest{Level: level})
		return err
	})
	if err != nil {
		c.t.Fatal(err)
	}
}

// transfer makes a node that leads a shard hand it over.
func (c *cluster) transfer(n node, shard uint64) {
	c.t.Helper()
	err := c.ask(n, func(ctx context.Context, a adminv1.AdminClient) error {
		_, err := a.TransferLeader(ctx, &adminv1.TransferLeaderRequest{Shard: shard})
		return err
	})
	if err != nil {
		c.t.Fatal(err)
	}
}
