package recovery

import (
	"context"
	"errors"
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/shardmap"
)

// Enforce quarantines the local replicas that m fences (RC3). Those of data shards are then set
// aside (RC7). One of the system shard is deleted when its replacement is fully replicated, or at once
// if it overlaps needed, the slots of a replica that is about to be created on this node.
func Enforce(ctx context.Context, store *raftstore.Store, m *shardmap.Map, needed shardmap.Arc) error {
	if len(m.Fences()) == 0 {
		return nil
	}
	for _, g := range store.Groups() {
		if m.Fenced(g.Record()) {
			store.Quarantine(g, kverr.New(kverr.Conflict, "shard %d was recreated without this replica", g.Shard()))
		}
	}
	quarantined := store.Quarantined()
	if len(quarantined) == 0 {
		return nil
	}
	stored, failed := store.Inventory(ctx)
	if failed != nil {
		return failed
	}
	expendable := func(arc shardmap.Arc) bool {
		return arc != shardmap.SystemArc || arc.Overlaps(needed) || fullyReplicated(m, arc)
	}
	for _, q := range quarantined {
		current, _ := m.Shard(q.Shard)
		if slices.ContainsFunc(current.Replicas, func(r shardmap.Replica) bool { return r.ID == q.Replica }) {
			continue // nobody has given up its data
		}
		if i := slices.IndexFunc(stored, func(r raftstore.StoredReplica) bool { return r.ID == q.Replica }); i >= 0 {
			if rec := stored[i].Record; m.Fenced(rec) && expendable(rec.Arc) {
				failed = errors.Join(failed, store.SetAside(ctx, rec, q.Replica, ReasonRecreated))
			}
			continue
		}
		// Its record is unreadable, so only the fence says which slots it had.
		for _, f := range m.Fences() {
			if f.Shard == q.Shard && expendable(f.Arc) {
				failed = errors.Join(failed, store.SetAside(ctx, shardmap.Record{Shard: f.Shard, Arc: f.Arc}, q.Replica, ReasonRecreated))
			}
		}
	}
	return failed
}

// fullyReplicated reports whether all shards in an arc have as many voters as they should.
func fullyReplicated(m *shardmap.Map, arc shardmap.Arc) bool {
	for _, rec := range m.Records() {
		voters := 0
		for _, r := range rec.Replicas {
			if r.Role == shardmap.Voter {
				voters++
			}
		}
		if rec.Arc.Overlaps(arc) && voters < m.ReplicationFactor() {
			return false
		}
	}
	return true
}
