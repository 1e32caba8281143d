package catalog

import (
	"context"
	"slices"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// MakeUpForMissed gives a recovered system shard the newest surviving settings and access table, and
// advances its ids and versions beyond those that its lost replicas may have issued.
func (c Catalog) MakeUpForMissed(ctx context.Context, newest Copies) error {
	const ids = 100_000
	// The recovery cannot be repeated, so this must outlive the operator's request.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	ops, err := c.missedWrites(newest)
	if err != nil {
		return err
	}
	err = c.Propose(ctx, append(ops,
		state.Op{Kind: state.OpAdd, Key: registry.ReplicaNumberKey(), Delta: ids},
		state.Op{Kind: state.OpAdd, Key: registry.ShardNumberKey(), Delta: ids},
	))
	if err != nil {
		return err
	}
	if err := c.overtake(ctx, max(newest.Map.Epoch(), newest.Access.GetVersion())); err != nil {
		return err
	}
	// With a new version, the stored table is also the one in force when the lost nodes return.
	return c.Change(ctx, registry.AccessKey(), func(was replica.Value) ([]byte, error) { return was.Data, nil })
}

// overtake writes a map whose epoch is above version, so that nodes accept it and all later maps and
// access tables. One write is enough if versions follow the clock. The versions of a rebuilt system
// shard are ahead of the clock and grow by one per write, so the gap is first closed with filler
// writes.
func (c Catalog) overtake(ctx context.Context, version uint64) error {
	const batch, most = 1000, 1_000_000 // a wider gap comes from a wrong clock, and only time closes it
	for count := uint64(1); count > 0; {
		results, err := c.decide(ctx, slices.Repeat([]state.Op{{Kind: state.OpAdd, Key: registry.ReplicaNumberKey(), Delta: 1}}, int(count)))
		if err != nil {
			return err
		}
		if count = version - min(version, results[len(results)-1].Version); count > most {
			break
		}
		count = min(count, batch)
	}
	return c.Change(ctx, registry.ClusterKey(), func(was replica.Value) ([]byte, error) { return was.Data, nil })
}

// ClaimRecovery records the replica that a shard will be recovered from, and returns the record to
// recover to. An earlier claim for the same membership is never replaced, because that recovery may
// have been carried out. If it names another replica, ClaimRecovery fails.
func (c Catalog) ClaimRecovery(ctx context.Context, now, goal shardmap.Record) (shardmap.Record, error) {
	entry := registry.RecoveryEntry(goal)
	was, err := c.Get(ctx, entry.Key)
	if err != nil {
		return goal, err
	}
	op := state.Op{Kind: state.OpPut, Key: entry.Key, Value: entry.Value, Condition: state.IfAbsent}
	if was.Found {
		held, err := registry.RecordOf(was.Data)
		switch {
		case err != nil:
			return goal, err
		case now.MemberEpoch >= held.MemberEpoch: // the earlier recovery completed
			op.Condition, op.IfVersion = state.IfVersion, was.Version
		case held.Replicas[0] != goal.Replicas[0]:
			return goal, kverr.New(kverr.Conflict, "shard %d: replica %d on node %s was chosen by an earlier recovery and may have accepted writes since: start that node and retry. "+
				"If it is also lost, save the data of the other replicas with kvctl export --level any (unless they are quarantined), then run kvctl shard recreate %[1]d", goal.Shard, held.Replicas[0].ID, held.Replicas[0].Node.Short())
		default:
			return held, nil
		}
	}
	return goal, c.Propose(ctx, []state.Op{op})
}

// OvertakeAbandonedMaps raises the map's epoch if a node has a higher one than m, the system shard's
// own map. Only lost replicas of the system shard can have written that map, and nodes that have it
// would otherwise never accept the current one.
func (c Catalog) OvertakeAbandonedMaps(ctx context.Context, m *shardmap.Map, status *adminv1.ClusterStatusResponse) error {
	var highest uint64
	for _, node := range status.GetNodes() {
		highest = max(highest, node.GetMapEpoch())
	}
	if highest <= m.Epoch() {
		return nil
	}
	return c.overtake(ctx, highest)
}
