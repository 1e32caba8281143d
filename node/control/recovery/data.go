package recovery

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/restoring"
	"github.com/ringfort/ringfort/node/control/registry"
	"github.com/ringfort/ringfort/shardmap"
)

// Catalog is the system shard, as its leader uses it.
type Catalog interface {
	// Map returns the current map.
	Map(ctx context.Context) (*shardmap.Map, error)
	// OpenMerge returns the shards of an unfinished merge, or zero records.
	OpenMerge(ctx context.Context) (left, right shardmap.Record, err error)
	NewShardID(ctx context.Context) (shardmap.ShardID, error)
	NewReplicaID(ctx context.Context) (shardmap.ReplicaID, error)
	// Update atomically writes entries and removes shards, unless the map has changed since base.
	// It offers the new map to all nodes and returns it.
	Update(ctx context.Context, base *shardmap.Map, put []registry.Entry, remove []shardmap.ShardID) (*shardmap.Map, error)
}

// Cluster is Nodes with the ability to start a new shard.
type Cluster interface {
	Nodes
	// Seed creates the only replica of rec, with versions above version, and waits until it serves.
	Seed(ctx context.Context, rec shardmap.Record, version uint64) error
}

const (
	// epochMargin exceeds the number of splits, merges and moves that a lost shard may have made
	// without the survivors' knowledge.
	epochMargin = 1_000_000
	// maxVersionLead limits Request.MinVersion. Versions are finite and never decrease, so a typing
	// error would be permanent.
	maxVersionLead = 365 * 24 * time.Hour
)

// RecreateData gives the slots of a lost data shard to a new, empty shard. The caller must exclude
// concurrent moves, splits and merges.
func RecreateData(ctx context.Context, cluster Cluster, catalog Catalog, req Request) (out Outcome, err error) {
	m, err := catalog.Map(ctx)
	if err != nil {
		return out, err
	}
	s, err := TakeSurvey(ctx, cluster, m)
	if err != nil {
		return out, err
	}
	if err := s.catchUp(ctx, catalog); err != nil {
		return out, err
	}
	lost, exists := s.Map.Shard(req.Shard)
	if !exists {
		return s.replacementOf(req.Shard)
	}
	if out, err = s.plan(lost, req.DiscardReplicas); err != nil {
		return out, err
	}
	if err := s.checkMerge(ctx, catalog, lost); err != nil {
		return out, err
	}
	put, err := s.restoreMark(lost.Arc, req.Restoring)
	if err != nil {
		return out, err
	}
	version, err := s.firstVersion(req.MinVersion)
	if err != nil || !req.Confirm {
		return out, err
	}

	rec := shardmap.Record{
		Arc: lost.Arc, ArcEpoch: lost.ArcEpoch + epochMargin, MemberEpoch: lost.MemberEpoch + epochMargin,
		Replicas: []shardmap.Replica{{Node: out.Node.ID, Role: shardmap.Voter}},
	}
	if rec.Shard, err = catalog.NewShardID(ctx); err != nil {
		return out, err
	}
	if rec.Replicas[0].ID, err = catalog.NewReplicaID(ctx); err != nil {
		return out, err
	}
	// The map comes first, so that no replica ever runs without its fence (RC2).
	fence := shardmap.Fence{Shard: lost.Shard, Arc: lost.Arc, ArcEpoch: rec.ArcEpoch}
	put = append(put, registry.FenceEntry(fence), registry.ShardEntry(rec))
	if _, err := catalog.Update(ctx, s.Map, put, []shardmap.ShardID{lost.Shard}); err != nil {
		return out, err
	}
	out.NewShard = rec.Shard
	if err := cluster.Seed(ctx, rec, version); err != nil {
		return out, fmt.Errorf("%w (node %s: %v)", errNotServing(lost.Shard, rec.Shard), out.Node.Name, err)
	}
	return out, nil
}

// restoreMark returns the entry that keeps a new shard closed until a backup is restored into it, if any (BK11).
func (s *Survey) restoreMark(slots shardmap.Arc, source string) ([]registry.Entry, error) {
	if source == "" {
		return nil, nil
	}
	if err := restoring.RequireMigrated(s.Map); err != nil {
		return nil, err
	}
	mark := restoring.WithSlots(source, slots)
	if err := restoring.Check(mark); err != nil {
		return nil, err
	}
	switch unfinished := s.Map.Restoring(); {
	case restoring.IsFull(unfinished):
		return nil, kverr.New(kverr.Conflict, "the restore of backup %s is unfinished: recreate the shard without --from, and then repeat that restore", unfinished)
	case unfinished != "" && restoring.Slots(unfinished) != slots:
		return nil, kverr.New(kverr.Conflict, "the restore of another recreated shard is unfinished: complete or abandon it first; see kvctl cluster status")
	}
	return []registry.Entry{registry.RestoringEntry(mark)}, nil
}

func errNotServing(lost, replacement shardmap.ShardID) error {
	return kverr.New(kverr.Conflict, "shard %d was replaced by shard %d, which has no quorum: "+
		"if kvctl cluster status shows no replica of it, run kvctl shard recreate %[2]d", lost, replacement)
}

// replacementOf answers a repeated request.
func (s *Survey) replacementOf(shard shardmap.ShardID) (Outcome, error) {
	for _, f := range s.Map.Fences() {
		if f.Shard != shard {
			continue
		}
		owner, _ := s.Map.Lookup(f.Arc.From)
		if !s.hasQuorum(owner) {
			return Outcome{}, errNotServing(shard, owner.Shard)
		}
		return Outcome{Slots: f.Arc, NewShard: owner.Shard, AlreadyDone: true}, nil
	}
	return Outcome{}, kverr.New(kverr.Invalid, "there is no shard %d: kvctl cluster shards lists the current shards", shard)
}

// catchUp records the splits and merges that replicas have applied and the map lacks, so that only
// slots that are really lost are emptied. The controller does the same for shards with a leader.
// This changes no data, and so happens in a dry run too.
func (s *Survey) catchUp(ctx context.Context, catalog Catalog) (err error) {
	var put []registry.Entry
	stays := map[shardmap.ShardID]bool{shardmap.SystemShard: true}
	for _, rec := range s.resolve() {
		if rec.Shard == 0 {
			if rec.Shard, err = catalog.NewShardID(ctx); err != nil {
				return err
			}
		}
		stays[rec.Shard] = true
		if held, _ := s.Map.Shard(rec.Shard); held.Arc != rec.Arc || held.ArcEpoch != rec.ArcEpoch {
			put = append(put, registry.ShardEntry(rec))
		}
	}
	if len(put) == 0 {
		return nil
	}
	var remove []shardmap.ShardID
	for _, rec := range s.Map.Records() {
		if !stays[rec.Shard] {
			remove = append(remove, rec.Shard)
		}
	}
	s.Map, err = catalog.Update(ctx, s.Map, put, remove)
	return err
}

// checkMerge refuses the right shard of an undecided merge, because the left one may have its data.
func (s *Survey) checkMerge(ctx context.Context, catalog Catalog, lost shardmap.Record) error {
	left, right, err := catalog.OpenMerge(ctx)
	if err != nil {
		return err
	}
	if now, exists := s.Map.Shard(left.Shard); right.Shard == lost.Shard && exists && now.ArcEpoch <= left.ArcEpoch {
		return kverr.New(kverr.Conflict, "shard %d was being merged into shard %d, which may have its data: recover or recreate shard %[2]d first", lost.Shard, left.Shard)
	}
	return nil
}

// firstVersion estimates an upper bound of the lost shard's versions. Versions follow the clock,
// but stay ahead of it after clocks were set back. Surviving shards show if that has happened.
func (s *Survey) firstVersion(atLeast uint64) (uint64, error) {
	seen := []uint64{s.now()}
	for _, r := range s.replicas() {
		if r.Record.Shard != shardmap.SystemShard {
			seen = append(seen, r.Version)
		}
	}
	version := slices.Max(seen)
	if atLeast > version+uint64(maxVersionLead.Microseconds()) {
		return 0, kverr.New(kverr.Invalid, "minimum version %d is more than a year ahead of the cluster's version %d: versions are microseconds since 1970", atLeast, version)
	}
	return max(version, atLeast) + 1, nil // above the last write, so that every old watch is told of the gap
}
