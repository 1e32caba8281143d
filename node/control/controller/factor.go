package controller

import (
	"context"
	"fmt"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/node/membership/formation"
)

// SetReplicationFactor changes the replication factor in the shard map. [Controller.Run] then adds or
// removes replicas, one at a time for each shard.
func (c *Controller) SetReplicationFactor(ctx context.Context, factor int) (*adminv1.SetReplicationFactorResponse, error) {
	if factor < 1 || factor > formation.MaxReplicationFactor {
		return nil, kverr.New(kverr.Invalid, "invalid replication factor %d: it must be between 1 and %d", factor, formation.MaxReplicationFactor)
	}
	system, unlock, err := c.Lock(ctx) // a running move derives its steps from the factor
	if err != nil {
		return nil, err
	}
	defer unlock()
	m, err := system.Map(ctx)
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
		return nil, kverr.New(kverr.Conflict, "replication factor %d requires %[1]d nodes that are not draining, but the cluster has %d: add nodes first", factor, usable)
	}
	if factor < previous {
		if err := refuseDiverged(c.cluster.Status(ctx), "lower the replication factor", m.Records()...); err != nil {
			return nil, err
		}
	}
	if factor != previous {
		cluster, err := system.Get(ctx, registry.ClusterKey())
		if err != nil {
			return nil, err
		}
		entry, err := registry.WithReplicationFactor(cluster.Data, factor)
		if err != nil {
			return nil, err
		}
		if m, err = system.Update(ctx, m, []registry.Entry{entry}, nil); err != nil {
			return nil, err
		}
		c.RecordEvent(ctx, system, &adminv1.Event{Kind: catalog.EventFactor, Detail: fmt.Sprintf("from %d to %d", previous, factor)})
	}
	return &adminv1.SetReplicationFactorResponse{Previous: uint32(previous), MapEpoch: m.Epoch()}, nil
}
