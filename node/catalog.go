package node

import (
	"context"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// catalog reads and changes the map on the node that leads the system shard.
type catalog struct {
	n      *Node
	system systemShard
}

// Map implements recovery.Catalog.
func (c catalog) Map(ctx context.Context) (*shardmap.Map, error) {
	// After a linearizable read, the local state is current.
	if _, err := c.system.get(ctx, registry.ClusterKey()); err != nil {
		return nil, err
	}
	return registry.Build(c.system.group.ScanLocal)
}

// OpenMerge implements recovery.Catalog.
func (c catalog) OpenMerge(ctx context.Context) (left, right shardmap.Record, err error) {
	open, err := c.system.get(ctx, registry.MergeKey())
	if err != nil || !open.Found {
		return left, right, err
	}
	return registry.MergeOf(open.Data)
}

// NewShardID implements recovery.Catalog.
func (c catalog) NewShardID(ctx context.Context) (shardmap.ShardID, error) {
	formed, err := c.system.formedShards(ctx)
	if err != nil {
		return 0, err
	}
	number, err := c.system.nextNumber(ctx, registry.ShardNumberKey())
	return registry.FirstDataShard + shardmap.ShardID(formed) - 1 + shardmap.ShardID(number), err
}

// NewReplicaID implements recovery.Catalog.
func (c catalog) NewReplicaID(ctx context.Context) (shardmap.ReplicaID, error) {
	number, err := c.system.nextNumber(ctx, registry.ReplicaNumberKey())
	return shardmap.ReplicaID(firstMoved + number), err
}

// Update implements recovery.Catalog. The caller has the turn, which excludes other changes of
// slots on this node. The comparison with base detects those of a leader in between.
func (c catalog) Update(ctx context.Context, base *shardmap.Map, put []registry.Entry, remove []shardmap.ShardID) (*shardmap.Map, error) {
	m, err := c.Map(ctx)
	if err != nil {
		return nil, err
	}
	if m.Epoch() != base.Epoch() {
		return nil, kverr.New(kverr.Unavailable, "the shard map changed during the operation: retry the command")
	}
	var ops []state.Op
	for _, shard := range remove {
		ops = append(ops, state.Op{Kind: state.OpDelete, Key: registry.ShardKey(shard)})
	}
	for _, e := range put {
		ops = append(ops, state.Op{Kind: state.OpPut, Key: e.Key, Value: e.Value})
	}
	if err := c.system.propose(ctx, ops); err != nil {
		return nil, err
	}
	if m, err = registry.Build(c.system.group.ScanLocal); err != nil {
		return nil, err
	}
	c.n.spreadMap(ctx, m)
	return m, nil
}
