package sim

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/node/nodetest"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	maintenancePause   = 500 * time.Millisecond
	maintenanceTimeout = 3 * time.Second
)

// maintainer cordons and compacts random nodes, whatever else happens. It forces its cordons, so all
// voters of a shard may have one, and leaves them to expire.
type maintainer struct {
	s                    *scenario
	rng                  *rand.Rand
	cordons, compactions int
}

func (m *maintainer) run(quit <-chan struct{}) {
	for m.s.plan.Maintenance {
		select {
		case <-quit:
			return
		case <-time.After(maintenancePause):
		}
		if leader := slices.IndexFunc(m.s.cluster.Servers, leadsSystemShard); leader >= 0 && m.call(leader, m.cordon) {
			m.cordons++
		}
		if m.call(m.rng.IntN(len(m.s.ids)), compactNode) {
			m.compactions++
		}
	}
}

func leadsSystemShard(srv *nodetest.Server) bool {
	n := srv.Running()
	if n == nil {
		return false
	}
	g, ok := n.Store().Group(shardmap.SystemShard)
	return ok && g.Status().Ready
}

// call reports whether an operation on a server has succeeded.
func (m *maintainer) call(server int, do func(context.Context, adminv1.MaintenanceClient) error) bool {
	ctx, cancel := context.WithTimeout(context.Background(), maintenanceTimeout)
	defer cancel()
	conn := m.s.cluster.Conn(server)
	err := errors.Join(do(ctx, adminv1.NewMaintenanceClient(conn)), conn.Close())
	if err != nil {
		m.s.logger.Info("a maintenance operation failed", "err", err)
	}
	return err == nil
}

func (m *maintainer) cordon(ctx context.Context, node adminv1.MaintenanceClient) error {
	id, seconds := m.s.ids[m.rng.IntN(len(m.s.ids))], 1+m.rng.Uint64N(4)
	_, err := node.CordonNode(ctx, &adminv1.CordonNodeRequest{Node: string(id), DurationUs: seconds * 1e6, Force: true})
	return err
}

func compactNode(ctx context.Context, node adminv1.MaintenanceClient) error {
	stream, err := node.Compact(ctx, &adminv1.CompactRequest{})
	for resp := new(adminv1.CompactResponse); err == nil && resp.GetResult() == nil; {
		resp, err = stream.Recv()
	}
	return err
}

// finish waits until all nodes know that the cordons have expired.
func (m *maintainer) finish() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for slices.ContainsFunc(m.s.cluster.Servers, func(srv *nodetest.Server) bool {
		return slices.ContainsFunc(srv.Node().Map().Nodes(), shardmap.Node.Cordoned)
	}) {
		if clock.Sleep(ctx, maintenancePause) != nil {
			return errors.New("a cordon has not expired a minute after the last fault")
		}
	}
	return nil
}
