package raftstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/history/keeper"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/shardmap"
)

// boot checks every replica on disk against rule L2, finishes what a crash left
// half done, and starts the sound ones. All are checked before any starts: raft
// panics on a log with a hole, and a panic would take the sound ones along. One
// that cannot be trusted is quarantined; the others run.
func (s *Store) boot(histories keeper.Saved) error {
	if err := s.openArchive(); err != nil {
		return err
	}
	for _, m := range s.engine.Log().Retired() {
		s.opts.Network.Retire(m.Group, shardmap.ReplicaID(m.Replica))
	}
	stored, err := s.engine.ReadDescriptors()
	if err != nil {
		return err
	}
	quarantined := make(map[logstore.Member]string)
	for _, m := range s.engine.Log().Quarantined() {
		quarantined[m.Member] = m.Reason
	}
	var start []resident
	var unfinished []logstore.InitialLog // replicas whose Create a crash interrupted
	known := make(map[uint64]bool)
	for _, rec := range stored.Records {
		known[uint64(rec.Shard)] = true
		replica := s.engine.ResidentOf(rec)
		id := logstore.Member{Group: uint64(rec.Shard), Replica: uint64(replica)}
		if reason, held := quarantined[id]; held {
			s.quarantined.add(Quarantined{Shard: rec.Shard, Replica: replica, Reason: reason})
			continue
		}
		if replica == 0 || s.engine.Log().IsRetired(id) {
			if err := s.finishRemoval(context.Background(), rec); err != nil && !storage.Damaged(err) {
				return err
			} else if err != nil { // it cannot run again, and the others can
				s.opts.Logger.Error("could not delete the data of a retired replica", "shard", rec.Shard, "replica", replica, "err", err)
			}
			continue
		}
		begins, damage, err := s.engine.RecoverReplica(rec)
		if err != nil {
			return fmt.Errorf("raftstore: shard %d: %w", rec.Shard, err)
		}
		if member, on := rec.On(s.opts.Self); damage == nil && on && member.ID != replica {
			damage = kverr.New(kverr.Internal, "its log is of replica %d, and its record has replica %d on this node", replica, member.ID)
		}
		if damage != nil {
			if err := s.quarantineReplica(Quarantined{Shard: rec.Shard, Replica: replica, Reason: damage.Error()}); err != nil {
				return err
			}
			continue
		}
		if begins.Index != 0 {
			unfinished = append(unfinished, begins.InitialLog(rec.Shard, replica))
		}
		start = append(start, resident{rec, replica})
	}
	if err := s.endAllTakenIn(stored.Records); err != nil {
		return err
	}
	if err := s.awaitSplits(start, known, quarantined); err != nil {
		return err
	}
	if err := s.quarantineLogs(known, quarantined, stored.Damage); err != nil {
		return err
	}
	if err := s.keeper.PruneAtBoot(s.slotOwners(stored.Records)); err != nil {
		return err
	}
	if err := s.engine.Log().CreateLogs(unfinished); err != nil {
		return fmt.Errorf("raftstore: finish creating replicas: %w", err)
	}
	// No ingest waits for a staging any more: what was begun is sent again.
	if _, err := s.engine.Staging().Recover(func(snapshot.Descriptor) bool { return false }); err != nil {
		return err
	}
	return s.startAll(start, histories)
}

// resident is a shard and who this node is in it.
type resident struct {
	record  shardmap.Record
	replica shardmap.ReplicaID
}

// startAll starts groups that have passed the checks, from the highest slots on: a shard may
// take in its right neighbour as soon as it runs. What that asks for waits until all do.
func (s *Store) startAll(residents []resident, histories keeper.Saved) error {
	s.lifecycle <- struct{}{}
	defer func() { <-s.lifecycle }()
	slices.Reverse(residents)
	for _, r := range residents {
		g, err := s.openWith(r.record, r.replica, s.keeper.Restore(histories, r.record, r.replica), nil)
		if err != nil {
			return err
		}
		if err := s.register(g); err != nil {
			return err
		}
	}
	s.keeper.DropSaved(histories)
	s.flusher.FlushEnded() // until the logs are next truncated, retained entries count towards MaxLogBytes
	return nil
}

// quarantineLogs quarantines the logs that have no record. They are never cleaned by
// guess: the record may have been lost, and with it the only reason to keep a
// vote.
func (s *Store) quarantineLogs(known map[uint64]bool, quarantined map[logstore.Member]string, damage error) error {
	for _, group := range s.engine.Log().Groups() {
		info := s.engine.Log().Info(group)
		if _, comes := s.splitOffs[shardmap.ShardID(group)]; comes || known[group] || info.Replica == 0 {
			continue
		}
		m := Quarantined{Shard: shardmap.ShardID(group), Replica: shardmap.ReplicaID(info.Replica),
			Reason: "it has a log and no record: the state database is incomplete"}
		if damage != nil {
			m.Reason += ": " + damage.Error()
		}
		if reason, held := quarantined[logstore.Member{Group: group, Replica: info.Replica}]; held {
			m.Reason = reason
			s.quarantined.add(m)
			continue
		}
		if err := s.quarantineReplica(m); err != nil {
			return err
		}
	}
	return nil
}
