package nodetest

import (
	"context"
	"errors"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/config"
	"github.com/ringfort/ringfort/shardmap"
)

// Running returns the servers that are up.
func (c *Cluster) Running() []*Server {
	return slices.DeleteFunc(slices.Clone(c.Servers), func(s *Server) bool { return !s.Up() })
}

// Leader returns the server that leads a shard and is ready to serve it, or nil if there is none.
func (c *Cluster) Leader(shard shardmap.ShardID) *Server {
	for _, s := range c.Servers {
		n := s.Running()
		if n == nil { // down, or still starting
			continue
		}
		if g, ok := n.Store().Group(shard); ok && g.Status().Ready {
			return s
		}
	}
	return nil
}

// Join starts n new nodes that join the cluster through a member, and waits until each is in the map.
func (c *Cluster) Join(ctx context.Context, through *Server, n int) ([]*Server, error) {
	var added []*Server
	for range n {
		s := c.Add()
		s.Configure(func(cfg *config.Config) { cfg.Join = []string{through.Address()} })
		if err := s.Start(); err != nil {
			return nil, err
		}
		added = append(added, s)
	}
	return added, c.await(ctx, func() (missing []string) {
		for _, s := range added {
			if _, member := s.Node().Map().Node(s.Node().Self().ID); !member {
				missing = append(missing, "membership of "+s.Name)
			}
		}
		return missing
	})
}

// AskController makes a call to the leader of the system shard. It retries the call while that shard
// has no leader or is transferring its leadership.
func (c *Cluster) AskController(ctx context.Context, call func(adminv1.AdminClient) error) error {
	for {
		var err error
		if leader := c.Leader(shardmap.SystemShard); leader != nil {
			conn := c.Conn(leader.Index)
			err = wire.ErrorFromStatus(call(adminv1.NewAdminClient(conn)), wire.MaybeSent)
			_ = conn.Close() // it fails only when closed already
			if !errors.Is(err, kverr.NotLeader) && !errors.Is(err, kverr.Unavailable) {
				return err
			}
		}
		if clock.Sleep(ctx, pollEvery) != nil {
			return errors.Join(err, ctx.Err())
		}
	}
}
