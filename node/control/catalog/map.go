package catalog

import (
	"context"
	"errors"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// firstMoved is greater than the id of any replica that is created when a cluster is formed.
const firstMoved = 1_000_000

// AppliedMap returns the map as far as the local replica has applied it, or nil before the cluster
// is formed.
func (c Catalog) AppliedMap() (*shardmap.Map, error) { return registry.Build(c.Scan) }

// Map reads the shard map linearizably. It implements recovery.Catalog.
func (c Catalog) Map(ctx context.Context) (*shardmap.Map, error) {
	// After a linearizable read, the local state is current.
	if _, err := c.Get(ctx, registry.ClusterKey()); err != nil {
		return nil, err
	}
	return c.AppliedMap()
}

// OpenMerge returns the two shards of the unfinished merge, or zero records if there is none. It
// implements recovery.Catalog.
func (c Catalog) OpenMerge(ctx context.Context) (left, right shardmap.Record, err error) {
	open, err := c.Get(ctx, registry.MergeKey())
	if err != nil || !open.Found {
		return left, right, err
	}
	return registry.MergeOf(open.Data)
}

// NewShardID allocates a shard id that was never used. It implements recovery.Catalog.
func (c Catalog) NewShardID(ctx context.Context) (shardmap.ShardID, error) {
	formed, err := c.FormedShards(ctx)
	if err != nil {
		return 0, err
	}
	number, err := c.nextNumber(ctx, registry.ShardNumberKey())
	return registry.FirstDataShard + shardmap.ShardID(formed) - 1 + shardmap.ShardID(number), err
}

// NewReplicaID allocates a replica id that was never used. It implements recovery.Catalog.
func (c Catalog) NewReplicaID(ctx context.Context) (shardmap.ReplicaID, error) {
	number, err := c.nextNumber(ctx, registry.ReplicaNumberKey())
	return shardmap.ReplicaID(firstMoved + number), err
}

// Update removes shards and puts entries in one write, then publishes and returns the new map. It
// fails if the map has changed since base. It implements recovery.Catalog.
//
// The caller holds the placement lock, which excludes other changes of slot ranges on this node. The
// comparison with base detects changes by another node that was the leader in between.
func (c Catalog) Update(ctx context.Context, base *shardmap.Map, put []registry.Entry, remove []shardmap.ShardID) (*shardmap.Map, error) {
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
	if err := c.Propose(ctx, ops); err != nil {
		return nil, err
	}
	if m, err = c.AppliedMap(); err != nil {
		return nil, err
	}
	c.replica.Publish(ctx, m)
	return m, nil
}

// Publish offers the applied map to all nodes, without waiting for gossip.
func (c Catalog) Publish(ctx context.Context) error {
	m, err := c.AppliedMap()
	if err == nil {
		c.replica.Publish(ctx, m)
	}
	return err
}

// WriteRecords writes shard records to the map. It skips a record if the map has a newer one, because
// the caller may have been delayed since it read the record.
//
// The two records of a split cover the parent's slots only together, so they are written in one Raft
// entry. Their conditions hold for both or for neither, since one is never written without the other.
//
// A shard keeps its first slot for as long as it exists. If another shard owns that slot with a later
// arc epoch, the shard was merged into that one, and the same entry deletes it from the map.
func (c Catalog) WriteRecords(ctx context.Context, records ...shardmap.Record) error {
	for {
		var newer []shardmap.Record
		var puts []state.Op
		for _, rec := range records {
			entry := registry.ShardEntry(rec)
			was, err := c.Get(ctx, entry.Key)
			if err != nil {
				return err
			}
			op := state.Op{Kind: state.OpPut, Key: entry.Key, Value: entry.Value, Condition: state.IfAbsent}
			if was.Found {
				op.Condition, op.IfVersion = state.IfVersion, was.Version
				held, err := registry.RecordOf(was.Data)
				if err != nil {
					return err
				}
				if held.ArcEpoch > rec.ArcEpoch || held.ArcEpoch == rec.ArcEpoch && held.MemberEpoch >= rec.MemberEpoch {
					continue
				}
			}
			newer = append(newer, rec)
			puts = append(puts, op)
		}
		if len(newer) == 0 {
			return nil
		}
		m, err := c.AppliedMap() // after the reads, so that it shows a merge that has deleted a record
		if err != nil {
			return err
		}
		var ops []state.Op
		for i, rec := range newer {
			if takenIn, itself := overtaken(m, rec); !itself {
				ops = append(ops, puts[i])
				for _, shard := range takenIn {
					ops = append(ops, state.Op{Kind: state.OpDelete, Key: registry.ShardKey(shard)})
				}
			}
		}
		if len(ops) == 0 {
			return nil
		}
		if err := c.Propose(ctx, ops); !errors.Is(err, kverr.CondFailed) {
			return err
		}
	}
}

// overtaken compares rec with the records in the map whose slot ranges overlap it. The later owner of
// a slot has the higher arc epoch. takenIn lists the shards that were merged into rec, and itself
// reports that rec is the outdated one.
func overtaken(m *shardmap.Map, rec shardmap.Record) (takenIn []shardmap.ShardID, itself bool) {
	for _, other := range m.Records() {
		switch {
		case other.Shard == rec.Shard || !other.Arc.Overlaps(rec.Arc):
		case other.ArcEpoch > rec.ArcEpoch:
			return nil, true
		case other.ArcEpoch < rec.ArcEpoch && rec.Arc.Contains(other.Arc.From):
			takenIn = append(takenIn, other.Shard)
		}
	}
	return takenIn, false
}

// FormedShards returns the number of data shards that the cluster was formed with.
func (c Catalog) FormedShards(ctx context.Context) (int, error) {
	cluster, err := c.Get(ctx, registry.ClusterKey())
	if err != nil {
		return 0, err
	}
	plan, err := registry.PlanOf(cluster.Data)
	return int(plan.GetShards()), err
}
