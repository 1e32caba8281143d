package node

import (
	"context"
	"fmt"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/formation"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/shardmap"
)

// SetReplicationFactor implements adminv1.AdminServer. It only changes the map. The controller
// then adds or removes one replica of a shard at a time.
func (s adminService) SetReplicationFactor(ctx context.Context, req *adminv1.SetReplicationFactorRequest) (*adminv1.SetReplicationFactorResponse, error) {
	factor := int(req.GetReplicationFactor())
	if factor < 1 || factor > formation.MaxReplicationFactor {
		return nil, kverr.New(kverr.Invalid, "replication factor %d: it must be between 1 and %d", factor, formation.MaxReplicationFactor)
	}
	if err := s.n.needsLevel(shardmap.RecoveryLevel, "changing the replication factor"); err != nil {
		return nil, err
	}
	system, giveBack, err := s.n.takeSystemTurn(ctx) // a running move derives its steps from the factor
	if err != nil {
		return nil, err
	}
	defer giveBack()
	c := catalog{s.n, system}
	m, err := c.Map(ctx)
	if err != nil {
		return nil, err
	}
	previous, usable := m.ReplicationFactor(), 0
	for _, node := range m.Nodes() {
		if !node.Draining {
			usable++
		}
	}
	if factor > previous && factor > usable {
		return nil, kverr.New(kverr.Conflict, "replication factor %d needs %[1]d nodes that are not draining, and the cluster has %d: add nodes first", factor, usable)
	}
	if factor < previous {
		if err := refuseDiverged(s.n.clusterStatus(ctx), "lower the replication factor", m.Records()...); err != nil {
			return nil, err
		}
	}
	if factor != previous {
		cluster, err := system.get(ctx, registry.ClusterKey())
		if err != nil {
			return nil, err
		}
		entry, err := registry.WithReplicationFactor(cluster.Data, factor)
		if err != nil {
			return nil, err
		}
		if m, err = c.Update(ctx, m, []registry.Entry{entry}, nil); err != nil {
			return nil, err
		}
		s.n.note(ctx, system, &adminv1.Event{Kind: eventFactor, Detail: fmt.Sprintf("from %d to %d", previous, factor)})
	}
	return &adminv1.SetReplicationFactorResponse{Previous: uint32(previous), MapEpoch: m.Epoch()}, nil
}
