package replicas

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/seedmark"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// createRetry is how soon a failed creation is tried again.
const createRetry = time.Second

// Reconcile creates the replicas that the map names on this node, and retires those
// whose shards have removed them. That the map lacks one is no reason (F3).
//
// It also runs when the store starts a replica. A node that returns may apply an old split after it
// has received the newest map, and the next map may never come.
func (s *Service) Reconcile(ctx context.Context) {
	for {
		changed := s.o.Maps.Changed()
		var again <-chan time.Time
		waits, err := s.createSplitOff(ctx)
		if err = errors.Join(err, s.createMissing(ctx), s.retireTakenIn(ctx, shardmap.Arc{}), s.retireRemoved(ctx)); err != nil && ctx.Err() == nil {
			s.o.Logger.Warn("could not create or retire replicas", "error", err)
		}
		if err != nil || waits {
			again = time.After(createRetry)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-s.o.Replicas.started:
		case <-again:
		}
	}
}

func (s *Service) createMissing(ctx context.Context) error {
	store := s.o.Store
	var local []shardmap.Record
	for _, g := range store.Groups() {
		local = append(local, g.Record())
	}
	missing, notCreatable := missingReplicas(s.o.Maps.Map(), s.o.Self.ID, local, store.RetiredOrQuarantined)
	s.noteLacking(store, notCreatable)
	if len(missing) == 0 {
		return nil
	}
	// maps.Syncer.Publish may not have got this far yet, and new shards are indexed only at a stored version.
	if err := store.Engine().RaiseClusterVersion(s.o.Maps.Map().Level()); err != nil {
		return err
	}
	if err := store.Create(ctx, missing); err != nil {
		return err
	}
	s.o.Logger.Info("created replicas", "count", len(missing))
	return nil
}

// noteLacking notes which of the replicas that the map names here are gone for good. The node's
// status says so, and the controller has others take their place.
func (s *Service) noteLacking(store *raftstore.Store, missing []shardmap.Record) {
	var lacking []raftstore.Quarantined
	for _, rec := range missing {
		member, _ := rec.On(s.o.Self.ID)
		left, _, _ := store.Leftover(rec)
		if g, runs := store.Group(rec.Shard); runs && g.Replica() == member.ID || left == member.ID || store.NamedBySplit(rec, member.ID) {
			continue // it was being restarted, or is still to be made
		}
		lacking = append(lacking, raftstore.Quarantined{Shard: rec.Shard, Replica: member.ID,
			Reason: "the replica is missing from this node and cannot be recreated with the same id; a new replica must replace it"})
	}
	if before := s.lacking.Swap(&lacking); len(lacking) > 0 && (before == nil || !slices.Equal(*before, lacking)) {
		s.o.Logger.Warn("replicas that the shard map assigns to this node are missing", "replicas", lacking)
	}
}

// createSplitOff creates this node's replicas, blank, of shards that a split has made while it
// was away, and that did not come with the old shard's replica. waits says that some may
// still come so.
func (s *Service) createSplitOff(ctx context.Context) (waits bool, failed error) {
	store := s.o.Store
	for _, rec := range s.o.Maps.Map().Records() {
		member, here := rec.On(s.o.Self.ID)
		if _, runs := store.Group(rec.Shard); !here || runs || rec.ArcEpoch == 1 || store.RetiredOrQuarantined(rec.Shard, member.ID) {
			continue
		}
		covered := slices.ContainsFunc(store.Groups(), func(g *group.Group) bool { return g.Record().Arc.Overlaps(rec.Arc) })
		if left, _, blank := store.Leftover(rec); covered || left != 0 && !blank { // it is being started
			waits = true
			continue
		}
		if !store.NamedBySplit(rec, member.ID) {
			continue
		}
		if err := store.CreateBlank(ctx, rec, member.ID); err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		s.o.Logger.Info("created a replica of a new shard after a split", "shard", rec.Shard)
	}
	return waits, failed
}

// missingReplicas returns the records whose replica should be created here (N1), and
// those whose replica is missing and must not be created: the synthetic first state is
// right only for the shard's first members, so any other replica has to get the shard's
// state from a peer. The system shard's replicas are created by formation only; a
// missing one was lost. A replica that was quarantined or retired is never created
// again; with it in the list the store would refuse to create all others.
func missingReplicas(m *shardmap.Map, self shardmap.NodeID, local []shardmap.Record,
	retiredOrQuarantined func(shardmap.ShardID, shardmap.ReplicaID) bool,
) (missing, notCreatable []shardmap.Record) {
	byShard := make(map[shardmap.ShardID]shardmap.Record, len(local))
	for _, l := range local {
		byShard[l.Shard] = l
	}
	for _, rec := range m.Records() {
		member, here := rec.On(self)
		l, runs := byShard[rec.Shard]
		own, _ := l.On(self) // after a disk rollback, this may be the member's predecessor
		overlaps := func(other shardmap.Record) bool { return other.Shard != rec.Shard && other.Arc.Overlaps(rec.Arc) }
		switch {
		case !here || runs && (own.ID == member.ID || l.MemberEpoch >= rec.MemberEpoch):
		case slices.ContainsFunc(local, overlaps) || retiredOrQuarantined(rec.Shard, member.ID):
		case rec.MemberEpoch == 1 && rec.Shard == shardmap.SystemShard:
		case rec.MemberEpoch == 1 && rec.ArcEpoch != 1: // see createSplitOff
		case rec.Shard != shardmap.SystemShard && seedmark.MayAwait(m.Restoring(), rec.ArcEpoch, rec.MemberEpoch):
		case rec.MemberEpoch != 1:
			notCreatable = append(notCreatable, rec)
		default:
			missing = append(missing, rec)
		}
	}
	return missing, notCreatable
}
