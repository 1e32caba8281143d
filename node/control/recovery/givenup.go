package recovery

import (
	"context"
	"slices"

	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// Reasons for setting a replica aside, as operators see them.
const (
	ReasonRecovered = "the shard was recovered without this replica"
	ReasonRecreated = "its slots were recreated without this replica"
	ReasonDiverged  = "the replica had diverged, and was rebuilt"
	ReasonRebuilt   = "an operator has rebuilt the replica"
	// A shard that has left the map takes the evidence of its recoveries with it.
	ReasonDisplaced = "its slots went to another shard without this replica, possibly after a recovery"
)

// SetAsideGivenUp sets aside a local replica that its shard has removed, if a repair gave it up, and
// reports whether that is so. current is the record of the shard's leader.
func SetAsideGivenUp(ctx context.Context, store *raftstore.Store, m *shardmap.Map, current shardmap.Record, replica shardmap.ReplicaID) (bool, error) {
	stored, err := store.Inventory(ctx)
	if err != nil {
		return false, err
	}
	// These go first, because only the replica shows that they are abandoned.
	if err := setAsideAbandonedSplits(ctx, store, m, current, stored); err != nil {
		return false, err
	}
	reason := givenUp(m, current, stored)
	if reason == "" {
		return false, nil
	}
	return true, store.SetAside(ctx, current, replica, reason)
}

// givenUp returns why the stored replica of a shard may have keys that the cluster has lost, or "" if
// it was removed in the ordinary way.
func givenUp(m *shardmap.Map, current shardmap.Record, stored []raftstore.StoredReplica) string {
	if current.Shard == shardmap.SystemShard {
		return ""
	}
	local := shardmap.Record{Arc: current.Arc} // an unreadable record may be of any age
	for _, r := range stored {
		if r.Record.Shard == current.Shard {
			local = r.Record
		}
	}
	// The lost replica may have been a few membership changes ahead of the survivor.
	if current.MemberEpoch >= local.MemberEpoch+Margin/2 {
		return ReasonRecovered
	}
	// A replica that has missed a split still has the keys of the other half.
	predates := func(f shardmap.Fence) bool { return local.Arc.Overlaps(f.Arc) && local.ArcEpoch < f.ArcEpoch }
	if slices.ContainsFunc(m.Fences(), predates) {
		return ReasonRecreated
	}
	return ""
}

// Unmapped returns the local replicas, running or quarantined, of shards that are not in the map.
func Unmapped(ctx context.Context, store *raftstore.Store, m *shardmap.Map) ([]raftstore.StoredReplica, error) {
	unknown := func(shard shardmap.ShardID) bool {
		_, known := m.Shard(shard)
		return !known
	}
	running := slices.ContainsFunc(store.Groups(), func(g *group.Group) bool { return unknown(g.Shard()) })
	quarantined := slices.ContainsFunc(store.Quarantined(), func(q raftstore.Quarantined) bool { return unknown(q.Shard) })
	if !running && !quarantined { // the usual case needs no read from disk
		return nil, nil
	}
	stored, err := store.Inventory(ctx)
	return slices.DeleteFunc(stored, func(r raftstore.StoredReplica) bool { return r.ID == 0 || !unknown(r.Record.Shard) }), err
}
