package raftstore

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/testing/failpoint"
	"github.com/ringfort/ringfort/shardmap"
)

// Retire removes a replica from this node for ever: its id is remembered, nobody
// can bring it back, and its data and log go. A replica that is not here, or not
// yet, is retired as well (F3). It may be repeated, also after a crash at any
// point; a boot finishes what a crash left.
//
// Where the record of a replica that was here cannot be read, nobody knows which data
// is its own: the replica is retired, the data stays, and the error (Internal) says
// what to do. It is listed by Quarantined until the process ends.
//
// Order (L2): stop the group → one synced batch of tombstone and the end of log
// and votes → flush and excise the data. The record goes last, so that a replica
// whose votes are gone can still be told from one that never voted.
func (s *Store) Retire(ctx context.Context, shard shardmap.ShardID, replica shardmap.ReplicaID) error {
	return s.retire(ctx, shard, replica, nil)
}

// RetireMember is Retire by somebody who has the shard's record from its leader: that says
// which data is the replica's where its own record cannot be read.
func (s *Store) RetireMember(ctx context.Context, rec shardmap.Record, replica shardmap.ReplicaID) error {
	for _, g := range s.Groups() {
		if other := g.Record(); other.Shard != rec.Shard && other.Arc.Overlaps(rec.Arc) {
			return kverr.New(kverr.Conflict, "raftstore: shard %d: shard %d has data in the same slots on this node", rec.Shard, other.Shard)
		}
	}
	return s.retire(ctx, rec.Shard, replica, &rec)
}

// retire is Retire where known, if not nil, is the record of the replica.
func (s *Store) retire(ctx context.Context, shard shardmap.ShardID, replica shardmap.ReplicaID, known *shardmap.Record) error {
	if replica == 0 {
		return kverr.New(kverr.Invalid, "raftstore: shard %d: no replica specified", shard)
	}
	if g, here := s.Group(shard); here && g.Replica() == replica { // nobody else knows whom it has taken in
		if err := s.endTakenIn(ctx, g.Lineage().Merge); err != nil {
			return err
		}
	}
	release, err := s.lifecycleTurn(ctx)
	if err != nil {
		return fmt.Errorf("raftstore: retire shard %d: %w", shard, err)
	}
	defer release()
	if s.engine.Failed() { // an earlier call may have left raft running, which needs its log
		return errors.Join(errFailed, kverr.New(kverr.Unavailable, "raftstore: retire shard %d", shard))
	}
	held := s.holds(shard, replica)
	if g, here := s.Group(shard); here && g.Replica() == replica && s.unregister(g) {
		if err := s.stopUnregistered(g); err != nil {
			return err
		}
		rec := g.Record()
		known = &rec                // it ran until now, and knows what is its own
		g.Applied().BeginExcision() // and never ends: for a read that is still under way
		s.opts.Hooks.Failpoints.Hit(failpoint.RemovalStopped)
	}
	if err := s.keepSplitOffs(ctx, shard); err != nil {
		return fmt.Errorf("raftstore: shard %d: persist the shards split from it: %w", shard, err)
	}
	if _, suspect := s.quarantined.get(shard); suspect { // HF5: the tombstone ends the quarantine
		if err := s.pruneHistory(); err != nil {
			return err
		}
	}
	s.opts.Network.Retire(uint64(shard), replica)
	if err := s.engine.Log().Retire(uint64(shard), uint64(replica)); err != nil {
		return fmt.Errorf("raftstore: shard %d: retire replica %d: %w", shard, replica, err)
	}
	s.opts.Hooks.Failpoints.Hit(failpoint.RemovalTombstoned)
	rec, found, damage, err := s.engine.DescriptorOf(shard, replica)
	switch {
	case err != nil:
		return err
	case found:
	case held && known != nil:
		rec = *known
	case held && damage != nil:
		return s.keepsData(shard, replica, damage)
	default: // it was removed before, and its successor may be here by now
		s.quarantined.remove(shard, replica)
		return nil
	}
	s.quarantined.remove(shard, replica)
	s.keeper.WarnUnpruned(s.pruneHistory())
	return s.finishRemoval(ctx, rec)
}

// holds reports whether anything of a replica is here.
func (s *Store) holds(shard shardmap.ShardID, replica shardmap.ReplicaID) bool {
	info := s.engine.Log().Info(uint64(shard))
	m, held := s.quarantined.get(shard)
	return info.Exists && info.Replica == uint64(replica) || held && m.Replica == replica
}

// keepsData is the outcome for a retired replica whose data cannot be told from
// others'. To guess would be to risk that of sound replicas.
func (s *Store) keepsData(shard shardmap.ShardID, replica shardmap.ReplicaID, damage error) error {
	e := kverr.New(kverr.Internal, "raftstore: shard %d: replica %d is retired and will not run again, but its shard descriptor is unreadable, "+
		"so its data remains in %s: to delete it, which is required before this node can hold these slots again, empty the data "+
		"directory after moving the node's other replicas away: %w", shard, replica, s.opts.Dir, damage)
	e.Shard = uint64(shard)
	s.opts.Logger.Error("could not delete the data of a retired replica", "shard", shard, "replica", replica, "err", damage)
	s.quarantined.add(Quarantined{Shard: shard, Replica: replica,
		Reason: "retired, but its record cannot be read and its data stays: " + damage.Error()})
	return e
}

// finishRemoval takes the data of a replica whose retirement is on disk.
func (s *Store) finishRemoval(ctx context.Context, rec shardmap.Record) error {
	if err := s.engine.Excise(ctx, rec.Arc); err != nil {
		return fmt.Errorf("raftstore: shard %d: remove its data: %w", rec.Shard, err)
	}
	s.opts.Hooks.Failpoints.Hit(failpoint.RemovalExcised)
	s.opts.Logger.Info("removed a retired replica", "shard", rec.Shard, "arc", rec.Arc)
	s.opts.Hooks.Failpoints.Hit(failpoint.RemovalNoted)
	return nil
}
