package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// A quorum recovery continues a shard from one replica, at a member epoch that is higher by Margin.
// What only the lost replicas had is abandoned. This file keeps it from returning with them (RC6).

// Margin is how far the term and the member epoch of a recovered shard exceed the highest known
// ones, because the lost replicas may have advanced without anybody's knowledge.
const Margin = 1000

// Supersedes reports whether m replaces the map held. A higher epoch is not enough: epochs follow
// the clock, so lost replicas of the system shard that run again can write the highest one.
func Supersedes(m, held *shardmap.Map) bool {
	writer, _ := m.Shard(shardmap.SystemShard)
	current, _ := held.Shard(shardmap.SystemShard)
	recoveredSince := writer.ArcEpoch == current.ArcEpoch && writer.MemberEpoch < current.MemberEpoch
	return m.Epoch() > held.Epoch() && !held.Fenced(writer) && !recoveredSince
}

// Accepts reports whether the replica with the record local may receive Raft requests from sender.
// Lost replicas would learn a recovered shard's term from a rejection, win the next term among
// themselves, and make the survivor quarantine itself. A replica that lags must still hear members
// that it does not know yet. Their ids are higher than all that it knows, which is true of no lost
// replica once the survivor has been joined by a new member.
func Accepts(m *shardmap.Map, local shardmap.Record, sender shardmap.ReplicaID) bool {
	newest := local
	if mapped, _ := m.Shard(local.Shard); mapped.MemberEpoch > local.MemberEpoch {
		newest = mapped
	}
	named, joinedLater := false, len(newest.Replicas) > 1
	for _, r := range newest.Replicas {
		named, joinedLater = named || r.ID == sender, joinedLater && sender > r.ID
	}
	return newest.MemberEpoch < Margin || named || joinedLater
}

// forked reports whether rec comes from a history of current's shard that a recovery has abandoned.
// Within one history, a record cannot have both later slots and earlier members than another.
func forked(rec, current shardmap.Record) bool {
	return rec.Shard == current.Shard && rec.ArcEpoch > current.ArcEpoch && rec.MemberEpoch < current.MemberEpoch
}

// Displaced reports whether the map proves that the shard of rec has lost its slots to another,
// because it was merged or because a recovery has abandoned the split that created it. local returns
// the record of this node's replica of a shard, or the zero record.
//
// A shard keeps its first slot for life, and all earlier owners of that slot have lower arc epochs.
// So a shard that is only too new for the map is never displaced. If the map has such an earlier
// owner, the local replica of that owner shows whether the split was abandoned.
func Displaced(m *shardmap.Map, rec shardmap.Record, local func(shardmap.ShardID) shardmap.Record) bool {
	if _, known := m.Shard(rec.Shard); known {
		return false
	}
	owner, owned := m.Lookup(rec.Arc.From)
	return owned && (owner.ArcEpoch >= rec.ArcEpoch || forked(local(owner.Shard), owner))
}

// abandoned reports whether rec, one of the replicas stored on a node, comes from a split or merge
// that the recovery of a shard has undone. current is that shard's record.
func abandoned(m *shardmap.Map, current, rec shardmap.Record, stored []raftstore.StoredReplica) bool {
	if _, known := m.Shard(rec.Shard); known {
		return forked(rec, current)
	}
	return rec.Arc.Overlaps(current.Arc) && slices.ContainsFunc(stored, func(r raftstore.StoredReplica) bool { return forked(r.Record, current) })
}

// setAsideAbandonedSplits sets aside the local replicas of shards that only the lost replicas of a
// recovered shard have split off. current is that shard's record from its leader.
func setAsideAbandonedSplits(ctx context.Context, store *raftstore.Store, m *shardmap.Map, current shardmap.Record, stored []raftstore.StoredReplica) (failed error) {
	if current.MemberEpoch < Margin {
		return nil
	}
	for _, r := range stored {
		if r.Record.Shard != current.Shard && abandoned(m, current, r.Record, stored) {
			reason := fmt.Sprintf("the recovery of shard %d has undone the split that created this replica", current.Shard)
			failed = errors.Join(failed, store.SetAside(ctx, r.Record, r.ID, reason))
		}
	}
	return failed
}
