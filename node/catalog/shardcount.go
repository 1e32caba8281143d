package catalog

import (
	"context"
	"strconv"

	"github.com/ringfort/ringfort/node/formation"
	"github.com/ringfort/ringfort/node/placement"
	"github.com/ringfort/ringfort/node/registry"
)

// ShardIntent is what operators have decided about the number of data shards.
type ShardIntent struct {
	// Formed is the number that the cluster was formed with, unless that was derived from its nodes.
	Formed int
	// Added is how many more shards operators have split than merged.
	Added int
	// HeldUpTo is the number of nodes up to which no shard is split for the sake of the nodes.
	HeldUpTo int
	// Few is set if the cluster was formed with fewer shards than its nodes call for, and has never
	// grown out of them.
	Few bool
}

// ShardIntent reads the operators' decisions.
func (c Catalog) ShardIntent(ctx context.Context) (intent ShardIntent, err error) {
	cluster, err := c.Get(ctx, registry.ClusterKey())
	if err != nil {
		return intent, err
	}
	plan, err := registry.PlanOf(cluster.Data)
	if err != nil {
		return intent, err
	}
	added, err := c.Number(ctx, registry.WantedShardsKey())
	if err != nil {
		return intent, err
	}
	intent.Formed, intent.Added = formation.DefaultShards, int(max(0, added))
	if !plan.GetDefaultShards() {
		intent.Formed, intent.HeldUpTo = int(plan.GetShards()), len(plan.GetNodes())
		intent.Few = intent.Formed < placement.FewestPerNode*intent.HeldUpTo
	}
	held, err := c.Get(ctx, registry.ShardsHeldKey())
	if held.Found {
		intent.Few = false
		intent.HeldUpTo, err = strconv.Atoi(string(held.Data))
	}
	return intent, err
}

// HoldShards sets ShardIntent.HeldUpTo. It requires shardmap.ShardCountLevel.
func (c Catalog) HoldShards(ctx context.Context, nodes int) error {
	return c.Write(ctx, []registry.Entry{registry.ShardsHeldEntry(nodes)})
}
