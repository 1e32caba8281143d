package recovery

import (
	"slices"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Each rebuild starts a new generation of the system shard, and skips the numbers that the lost
// generation may have used without the survivors' knowledge (RC4).
const (
	// generationEpochs is the range of member epochs of one generation.
	generationEpochs = 1 << 32
	// generationLead is how far each generation's versions run ahead of the previous one's: 2.2
	// years in microseconds. Versions follow the clock, so without a lead any write of a lost
	// system shard that runs again would produce the newest map.
	generationLead = 1 << 46
	// generationShards is how many shard ids are skipped for each generation.
	generationShards = 100_000
)

// SystemPlan is a new system shard. Only Outcome.Node may create it, so that concurrent requests
// meet on one node.
type SystemPlan struct {
	Outcome
	Record shardmap.Record
	Seed   state.Seed
	Map    *shardmap.Map // what Seed contains
}

// PlanSystem computes a new system shard from what the survivors know.
func PlanSystem(s *Survey, req Request) (p SystemPlan, err error) {
	if req.MinVersion != 0 {
		return p, kverr.New(kverr.Invalid, "a minimum version applies only to data shards")
	}
	lost, _ := s.Map.Shard(shardmap.SystemShard)
	if p.Outcome, err = s.plan(lost, req.DiscardReplicas); err != nil {
		return p, err
	}
	access := s.access(&p.Outcome)

	// The version also serves as arc epoch and replica id. It includes the time, so a second
	// attempt fences a first one whose node failed before anybody else had heard of it.
	generation := lost.MemberEpoch/generationEpochs + 1
	lastShard, lastReplica := s.highestIDs()
	version := generationLead + max(s.now()+(generation-1)*generationLead, s.Map.Epoch(), access.GetVersion(), uint64(lastReplica))
	lastShard += shardmap.ShardID(generation * generationShards)
	p.Record = shardmap.Record{
		Shard: shardmap.SystemShard, Arc: shardmap.SystemArc, ArcEpoch: version, MemberEpoch: generation * generationEpochs,
		Replicas: []shardmap.Replica{{ID: shardmap.ReplicaID(version), Node: p.Node.ID, Role: shardmap.Voter}},
	}

	records := s.resolve()
	for i, rec := range records {
		if rec.Shard == 0 {
			lastShard++
			records[i].Shard = lastShard
			p.warn("No surviving node knows the owner of slots %d-%d. They are listed as shard %d, without replicas.", rec.Arc.From, rec.Arc.To-1, lastShard)
		}
	}
	fences := slices.DeleteFunc(slices.Clone(s.Map.Fences()), func(f shardmap.Fence) bool { return f.Shard == shardmap.SystemShard })
	site := s.Map.Site()
	if site.Epoch != 0 {
		site.Epoch = version
	}
	p.Map, err = shardmap.NewMap(shardmap.MapSpec{
		Epoch: version, ClusterID: s.Map.ClusterID(), ReplicationFactor: s.Map.ReplicationFactor(), Level: s.Map.Level(), Restoring: s.Map.Restoring(),
		Settings: s.Map.Settings(), Purged: s.Map.Purged(), Site: site,
		Nodes: s.Map.Nodes(), Records: append(records, p.Record),
		Fences: append(fences, shardmap.Fence{Shard: shardmap.SystemShard, Arc: shardmap.SystemArc, ArcEpoch: version}),
	})
	if err != nil {
		return p, kverr.New(kverr.Internal, "the surviving nodes contradict each other (%v): save the data with kvctl export --partial --level any", err)
	}

	entries := append(registry.RebuiltEntries(p.Map, lastShard, p.Record.Replicas[0].ID), registry.AccessEntry(access.GetTable()))
	for _, r := range s.replicas() { // without its merge entry, a frozen shard would never thaw
		if now, _ := p.Map.Shard(r.Record.Shard); r.Lineage.Frozen() && now.ArcEpoch == r.Record.ArcEpoch {
			entries = append(entries, registry.MergeEntry(r.Lineage.Merge.Left, r.Lineage.Merge.Right))
		}
	}
	if job := s.backupJob(&p.Outcome); job != nil {
		entries = append(entries, registry.BackupJobEntry(job))
	}
	p.Seed = state.Seed{Version: version, Data: make(map[string][]byte)}
	for _, e := range entries {
		p.Seed.Data[string(e.Key)] = e.Value
	}
	return p, nil
}

// access returns the access table for the new system shard (RC5).
func (s *Survey) access(out *Outcome) (newest *peerv1.VersionedAccess) {
	authenticates := false
	for _, inv := range s.Survivors {
		authenticates = authenticates || inv.Authenticates
		if inv.Access != nil && inv.Access.GetVersion() >= newest.GetVersion() {
			newest = inv.Access
		}
	}
	switch {
	case newest == nil && authenticates:
		out.warn("No copy of the users and roles survives. Only root has access until you create them again.")
		return &peerv1.VersionedAccess{Table: &adminv1.AccessTable{Mode: adminv1.AccessMode_ACCESS_MODE_ENFORCE}}
	case newest.GetVersion() > 0 && authenticates:
		out.warn("Users and roles come from the newest surviving copy. Repeat any change, such as a revocation, that reached no surviving node.")
	case authenticates:
		out.warn("No surviving node knows of any users or roles, so every certificate has full access. If you had created some, create them again and enforce them.")
	}
	return newest
}

// highestIDs returns the highest shard id and replica id that any survivor has seen.
func (s *Survey) highestIDs() (shard shardmap.ShardID, replica shardmap.ReplicaID) {
	records := slices.Clone(s.Map.Records())
	for _, inv := range s.Survivors {
		for _, r := range inv.Replicas {
			records = append(records, r.Record, r.Lineage.Child)
		}
	}
	for _, rec := range records {
		shard = max(shard, rec.Shard)
		for _, r := range rec.Replicas {
			replica = max(replica, r.ID)
		}
	}
	return shard, replica
}
