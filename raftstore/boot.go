package raftstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/logstore"
	"github.com/ringfort/ringfort/raftstore/snapshot"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/shardmap"
)

// boot checks every replica on disk against rule L2, finishes what a crash left
// half done, and starts the sound ones. All are checked before any starts: raft
// panics on a log with a hole, and a panic would take the sound ones along. One
// that cannot be trusted is quarantined; the others run.
func (s *Store) boot(histories savedHistories) error {
	if err := s.openArchive(); err != nil {
		return err
	}
	for _, m := range s.log.Retired() {
		s.opts.Network.Retire(m.Group, shardmap.ReplicaID(m.Replica))
	}
	stored, err := s.storedRecords()
	if err != nil {
		return err
	}
	quarantined := make(map[logstore.Member]string)
	for _, m := range s.log.Quarantined() {
		quarantined[m.Member] = m.Reason
	}
	var start []resident
	var unfinished []logstore.InitialLog // replicas whose Create a crash interrupted
	known := make(map[uint64]bool)
	for _, rec := range stored.records {
		known[uint64(rec.Shard)] = true
		replica := s.residentOf(rec)
		id := logstore.Member{Group: uint64(rec.Shard), Replica: uint64(replica)}
		if reason, held := quarantined[id]; held {
			s.quarantined.add(Quarantined{Shard: rec.Shard, Replica: replica, Reason: reason})
			continue
		}
		if replica == 0 || s.log.IsRetired(id) {
			if err := s.finishRemoval(context.Background(), rec); err != nil && !damaged(err) {
				return err
			} else if err != nil { // it cannot run again, and the others can
				s.opts.Logger.Error("could not delete the data of a retired replica", "shard", rec.Shard, "replica", replica, "err", err)
			}
			continue
		}
		begins, damage, err := s.recoverReplica(rec)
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
			unfinished = append(unfinished, begins.log(rec.Shard, replica))
		}
		start = append(start, resident{rec, replica})
	}
	if err := s.endAllTakenIn(stored.records); err != nil {
		return err
	}
	if err := s.awaitSplits(start, known); err != nil {
		return err
	}
	if err := s.quarantineLogs(known, quarantined, stored.damage); err != nil {
		return err
	}
	if err := s.pruneHistoryAtBoot(stored.records); err != nil {
		return err
	}
	if err := s.log.CreateLogs(unfinished); err != nil {
		return fmt.Errorf("raftstore: finish creating replicas: %w", err)
	}
	// No ingest waits for a staging any more: what was begun is sent again.
	if _, err := s.staging.Recover(func(snapshot.Descriptor) bool { return false }); err != nil {
		return err
	}
	return s.startAll(start, histories)
}

// resident is a shard and who this node is in it.
type resident struct {
	record  shardmap.Record
	replica shardmap.ReplicaID
}

// residentOf is who this node is in a shard. Its log says so: the record may have moved on
// and no longer name the node, or name another replica on it. Without a log it is the
// replica that the record names, whose creation a crash interrupted, or nobody, 0: the
// record is then the rest of a removal.
func (s *Store) residentOf(rec shardmap.Record) shardmap.ReplicaID {
	if info := s.log.Info(uint64(rec.Shard)); info.Replica != 0 {
		return shardmap.ReplicaID(info.Replica)
	}
	member, _ := rec.On(s.opts.Self)
	return member.ID
}

// startAll starts groups that have passed the checks, from the highest slots on: a shard may
// take in its right neighbour as soon as it runs. What that asks for waits until all do.
func (s *Store) startAll(residents []resident, histories savedHistories) error {
	s.lifecycle <- struct{}{}
	defer func() { <-s.lifecycle }()
	slices.Reverse(residents)
	for _, r := range residents {
		g, err := s.openWith(r.record, r.replica, s.restoreHistory(histories, r), nil)
		if err != nil {
			return err
		}
		if err := s.register(g); err != nil {
			return err
		}
	}
	s.dropHistories(histories)
	signal(s.flusher.flushed) // until the logs are next truncated, retained entries count towards MaxLogBytes
	return nil
}

// quarantineLogs quarantines the logs that have no record. They are never cleaned by
// guess: the record may have been lost, and with it the only reason to keep a
// vote.
func (s *Store) quarantineLogs(known map[uint64]bool, quarantined map[logstore.Member]string, damage error) error {
	for _, group := range s.log.Groups() {
		info := s.log.Info(group)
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

// stored is what the state database says of shards.
type stored struct {
	records []shardmap.Record
	damage  error // what could not be read as a record
}

// storedRecords finds every shard's record by skipping from span to span: a
// record says where its shard's span ends, and stands first in it. A slot with
// data and no readable record is noted and passed over; the log of its shard,
// which is then without a record, is quarantined by boot.
func (s *Store) storedRecords() (found stored, err error) {
	index, _ := keyindex.Bounds()
	it, err := s.state.NewIter(&pebble.IterOptions{UpperBound: index})
	if err != nil {
		return stored{}, fmt.Errorf("raftstore: read records: %w", err)
	}
	defer it.Close()
	for next := shardmap.Slot(0); next < shardmap.SlotEnd; {
		from, _ := state.Span(shardmap.Arc{From: next, To: shardmap.SlotEnd})
		if !it.SeekGE(from) {
			err := it.Error()
			if !pebble.IsCorruptionError(err) {
				return found, err
			}
			found.damage = err
			// The damaged block may be the last one of the shard before: a record is
			// looked up without it.
			if rec, ok, err := state.ReadRecord(statedb.Read(s.state), next); err == nil && ok {
				found.records = append(found.records, rec)
				next = rec.Arc.To
				continue
			}
			edge, err := damageEnds(it, next)
			if err != nil {
				return stored{}, err
			}
			next = max(edge, next+1)
			continue
		}
		if len(it.Key()) < 2 {
			return stored{}, kverr.New(kverr.Internal, "raftstore: the state database holds a key of no slot: %x", it.Key())
		}
		slot := shardmap.Slot(binary.BigEndian.Uint16(it.Key()))
		// From the same view: a shard may be split meanwhile.
		rec, ok, err := state.ReadRecord(statedb.ReadIter(it), slot)
		switch {
		case err != nil && !damaged(err):
			return stored{}, err // a newer build's, or the disk's
		case err != nil:
			found.damage = err
		case !ok:
			if found.damage == nil {
				found.damage = kverr.New(kverr.Internal, "slot %d holds data that no record covers", slot)
			}
		default:
			found.records = append(found.records, rec)
			next = rec.Arc.To
			continue
		}
		next = slot + 1
	}
	return found, nil
}

// damageEnds is the last slot, from one on that cannot be sought, that cannot
// either: in steps that double and then halve, since Pebble looks for the flipped bit
// of a damaged block each time that it is read, which may take it a second. What is
// sound between two damaged blocks may be passed over.
func damageEnds(it *pebble.Iterator, from shardmap.Slot) (shardmap.Slot, error) {
	bad, good := int(from), int(shardmap.SlotEnd)
	for step, halving := 1, false; good-bad > 1; {
		at := bad + (good-bad)/2
		if !halving {
			if at = int(from) + step; at >= good {
				halving = true
				continue
			}
			step *= 2
		}
		key, _ := state.Span(shardmap.Arc{From: shardmap.Slot(at), To: shardmap.SlotEnd})
		switch it.SeekGE(key); {
		case it.Error() == nil:
			good, halving = at, true
		case pebble.IsCorruptionError(it.Error()):
			bad = at
		default:
			return 0, it.Error()
		}
	}
	return shardmap.Slot(bad), nil
}

// recoverReplica finishes or drops an ingest that a crash interrupted and checks whether
// the replica may start. Damage is a reason for quarantine, which is for ever. An error
// is none: what could not be read now, or by this build, may be sound. begins is where the
// log begins of a replica whose creation has to be finished, and zero for others.
func (s *Store) recoverReplica(rec shardmap.Record) (begins position, damage, err error) {
	group := uint64(rec.Shard)
	_, found, err := state.Load(statedb.Read(s.state), rec.Arc.From)
	if err != nil || !found {
		damage, err = damageOrError("load its state", found, err)
		return position{}, damage, err
	}
	_, lineage, _, err := state.ReadLineage(statedb.Read(s.state), rec.Arc.From)
	if err != nil {
		damage, err = damageOrError("read its record", true, err)
		return position{}, damage, err
	}
	applied, found, err := state.LoadApplied(statedb.Read(s.state), rec.Arc.From)
	if err != nil || !found {
		damage, err = damageOrError("read its applied index", found, err)
		return position{}, damage, err
	}
	if m := s.log.Info(group).Ingest; m != nil {
		if damage, err := s.recoverIngest(group, *m, applied); damage != nil || err != nil {
			return position{}, damage, err
		}
	}
	created, damage := checkBoot(rec.Shard, applied, lineage.Born, s.log.Info(group))
	if created {
		begins = position{applied.Index, applied.Term}
	}
	return begins, damage, nil
}

// damageOrError tells what is damaged or missing from what only could not be read: a
// format of a newer build, a disk that answers with an error.
func damageOrError(what string, found bool, cause error) (damage, err error) {
	switch {
	case cause == nil && !found:
		return kverr.New(kverr.Internal, "%s: there is none", what), nil
	case damaged(cause):
		return kverr.New(kverr.Internal, "%s: %w", what, cause), nil
	}
	return nil, fmt.Errorf("%s: %w", what, cause)
}

// damaged reports whether an error says that what was read is not what was written:
// Pebble's checksums do, and so do our decoders.
func damaged(err error) bool {
	var ours *kverr.Error
	return pebble.IsCorruptionError(err) || errors.As(err, &ours) && ours.Kind != kverr.Format
}

// readFailed is told of an error of a client's read (P10). What is damaged is the
// inspector's business; a disk that answers with an error ends the process, since a
// leader that stays would go on failing while the others could serve.
func (s *Store) readFailed(err error) {
	if err == nil || damaged(err) || kverr.KindOf(err) == kverr.Format {
		return
	}
	s.fatal(fmt.Errorf("raftstore: read the state database: %w", err))
}

// recoverIngest is rule L2: the marker was synced before the ingest and is cleared
// after it, so the applied index tells whether the ingest happened.
func (s *Store) recoverIngest(group uint64, m logstore.Marker, applied state.AppliedState) (damage, err error) {
	switch {
	case applied.Index < m.Index:
		return nil, s.log.DropIngest(group)
	case applied.Index == m.Index && applied.Term == m.Term:
		return nil, s.log.FinishIngest(group)
	}
	return kverr.New(kverr.Internal, "state is applied up to %d of term %d while a snapshot at %d of term %d was being ingested",
		applied.Index, applied.Term, m.Index, m.Term), nil
}

// checkBoot checks what a crash may have left of a group (L2). A record at its initial
// index, or at the one where a split made it, without a log is of a creation that has to be
// finished; an applied index past the log's end is a log that lost acknowledged entries.
func checkBoot(shard shardmap.ShardID, applied state.AppliedState, born uint64, log logstore.Info) (created bool, err error) {
	if !log.Exists {
		if applied.Index == initialIndex || applied.Index == blankIndex || applied.Index == born {
			return true, nil
		}
		return false, kverr.New(kverr.Internal,
			"shard %d: state is applied up to %d and its log is gone: the log database is incomplete",
			shard, applied.Index)
	}
	if applied.Index > log.LastIndex {
		return false, kverr.New(kverr.Internal,
			"shard %d: state is applied up to %d and the log ends at %d: the log database lost entries",
			shard, applied.Index, log.LastIndex)
	}
	if log.Boundary > applied.Index {
		return false, kverr.New(kverr.Internal,
			"shard %d: the log begins at %d and state is applied only up to %d: entries between are gone",
			shard, log.Boundary, applied.Index)
	}
	return false, nil
}
