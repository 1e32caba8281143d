package catalog

import (
	"context"
	"strconv"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// ShardIntent is what operators have decided about the number of data shards.
type ShardIntent struct {
	// Formed is the number that the cluster was formed with or resharded to, unless that was two per node.
	Formed int
	// Added is how many more shards operators have split than merged.
	Added int
	// HeldUpTo is the number of nodes up to which no shard is split for the sake of the nodes.
	HeldUpTo int
	// Few is set if the cluster was formed with fewer shards than its nodes call for, and has never
	// grown out of them.
	Few bool
	// Reshard is the latest reshard, or nil. The other fields count from its start.
	Reshard *adminv1.ReshardTarget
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
	if intent.Reshard, err = c.Reshard(ctx); err != nil {
		return intent, err
	}
	intent.Added = int(max(0, added))
	shards, nodes := int(plan.GetShards()), len(plan.GetNodes())
	automatic := plan.GetDefaultShards()
	if target := intent.Reshard; target != nil {
		shards, nodes = int(target.GetShards()), int(target.GetNodes())
		automatic = target.GetAutomatic()
	}
	switch {
	case !automatic:
		intent.Formed, intent.HeldUpTo = shards, nodes
	case shards == 1: // it does not matter how many nodes were there in time for the formation
		m, err := c.AppliedMap()
		if err != nil {
			return intent, err
		}
		intent.Formed, intent.HeldUpTo = 1, m.ReplicationFactor()
	default:
		intent.Formed = shardmap.SeveralShards(0)
	}
	intent.Few = intent.Formed < placement.FewestPerNode*intent.HeldUpTo
	held, err := c.Get(ctx, registry.ShardsHeldKey())
	if held.Found {
		intent.Few = false
		intent.HeldUpTo, err = strconv.Atoi(string(held.Data))
	}
	return intent, err
}

// HoldShards sets ShardIntent.HeldUpTo.
func (c Catalog) HoldShards(ctx context.Context, nodes int) error {
	return c.Write(ctx, []registry.Entry{registry.ShardsHeldEntry(nodes)})
}

// Reshard reads the target of the latest reshard, or nil if there has been none.
func (c Catalog) Reshard(ctx context.Context) (*adminv1.ReshardTarget, error) {
	stored, err := c.Get(ctx, registry.ReshardKey())
	if err != nil || !stored.Found {
		return nil, err
	}
	return registry.ReshardOf(stored.Data)
}

// ChooseShards replaces all earlier decisions with a target, in one write.
func (c Catalog) ChooseShards(ctx context.Context, target *adminv1.ReshardTarget) error {
	entry := registry.ReshardEntry(target)
	return c.Propose(ctx, []state.Op{
		{Kind: state.OpPut, Key: entry.Key, Value: entry.Value},
		{Kind: state.OpDelete, Key: registry.WantedShardsKey()},
		{Kind: state.OpDelete, Key: registry.ShardsHeldKey()},
	})
}

// EndReshard stores the outcome of a reshard, unless that has been canceled or replaced.
func (c Catalog) EndReshard(ctx context.Context, outcome *adminv1.ReshardTarget) (ended bool, err error) {
	err = c.Change(ctx, registry.ReshardKey(), func(stored replica.Value) ([]byte, error) {
		target, err := registry.ReshardOf(stored.Data)
		ended = err == nil && target.GetId() == outcome.GetId() && target.GetState() == adminv1.ReshardState_RESHARD_STATE_RUNNING
		if !ended {
			return nil, err
		}
		return registry.ReshardEntry(outcome).Value, nil
	})
	return ended && err == nil, err
}

// LastSplit reads the latest automatic split, or nil if there has been none.
func (c Catalog) LastSplit(ctx context.Context) (*adminv1.LastSplit, error) {
	stored, err := c.Get(ctx, registry.LastSplitKey())
	if err != nil || !stored.Found {
		return nil, err
	}
	return registry.LastSplitOf(stored.Data)
}

// RecordSplit replaces the latest automatic split with what next makes of it.
func (c Catalog) RecordSplit(ctx context.Context, next func(previous *adminv1.LastSplit) *adminv1.LastSplit) error {
	return c.Change(ctx, registry.LastSplitKey(), func(stored replica.Value) ([]byte, error) {
		if !stored.Found {
			return registry.LastSplitEntry(next(nil)).Value, nil
		}
		previous, err := registry.LastSplitOf(stored.Data)
		return registry.LastSplitEntry(next(previous)).Value, err
	})
}
