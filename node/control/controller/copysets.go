package controller

import (
	"context"
	"maps"
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/catalog"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// regroup returns the copysets for a view, or none if the cluster does not use them. They are stored
// before any move relies on them, so that the next controller does not move the replicas back.
func (c *Controller) regroup(ctx context.Context, system catalog.Catalog, m *shardmap.Map, view placement.View) (next placement.Copysets, err error) {
	if len(view.Nodes) < 2*view.Factor {
		return next, nil
	}
	if used, err := c.usesCopysets(ctx, system); !used {
		return next, err
	}
	err = system.Change(ctx, registry.CopysetsKey(), func(stored replica.Value) (_ []byte, err error) {
		if stored.Found {
			if view.Copysets, err = registry.CopysetsOf(stored.Data); err != nil {
				return nil, err
			}
		}
		// While too few nodes remain, the stored sets are kept, so that the same ones form again.
		if next = placement.Regroup(view); len(next.Sets) == 0 || next.Equal(view.Copysets) {
			return nil, nil
		}
		return registry.CopysetsEntry(next).Value, nil
	})
	return next, err
}

// usesCopysets leaves an upgraded cluster as it is until an operator asks.
func (c *Controller) usesCopysets(ctx context.Context, system catalog.Catalog) (bool, error) {
	if c.settings.Copysets != placement.AsFormed {
		return c.settings.Copysets == placement.UseCopysets, nil
	}
	cluster, err := system.Get(ctx, registry.ClusterKey())
	if err != nil {
		return false, err
	}
	plan, err := registry.PlanOf(cluster.Data)
	return plan.GetCopysets(), err
}

func (c *Controller) copysetsToProto(copysets placement.Copysets) (sets []*adminv1.Copyset) {
	for _, nodes := range copysets.Sets {
		set := new(adminv1.Copyset)
		for _, id := range nodes {
			set.Nodes = append(set.Nodes, c.NameOf(id))
		}
		slices.Sort(set.Nodes)
		sets = append(sets, set)
	}
	for _, shard := range slices.Sorted(maps.Keys(copysets.Homes)) {
		set := sets[copysets.Homes[shard]]
		set.Shards = append(set.Shards, uint64(shard))
	}
	return sets
}
