package storage

import (
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// RecoverReplica finishes or drops an ingest that a crash interrupted and checks whether
// the replica may start. Damage is a reason for quarantine, which is for ever. An error
// is none: what could not be read now, or by this build, may be sound. begins is where the
// log begins of a replica whose creation has to be finished, and zero for others.
func (e *Engine) RecoverReplica(rec shardmap.Record) (begins Position, damage, err error) {
	group := uint64(rec.Shard)
	_, found, err := state.Load(statedb.Read(e.state), rec.Arc.From)
	if err != nil || !found {
		damage, err = damageOrError("load its state", found, err)
		return Position{}, damage, err
	}
	_, lineage, _, err := state.ReadLineage(statedb.Read(e.state), rec.Arc.From)
	if err != nil {
		damage, err = damageOrError("read its record", true, err)
		return Position{}, damage, err
	}
	applied, found, err := state.LoadApplied(statedb.Read(e.state), rec.Arc.From)
	if err != nil || !found {
		damage, err = damageOrError("read its applied index", found, err)
		return Position{}, damage, err
	}
	if m := e.log.Info(group).Ingest; m != nil {
		if damage, err := e.recoverIngest(group, *m, applied); damage != nil || err != nil {
			return Position{}, damage, err
		}
	}
	created, damage := checkBoot(rec.Shard, applied, lineage.Born, e.log.Info(group))
	if created {
		begins = Position{applied.Index, applied.Term}
	}
	if created || damage != nil {
		return begins, damage, nil
	}
	damage, err = e.recoverLog(rec, applied)
	return Position{}, damage, err
}

// recoverLog drops the damaged entries that are applied. Any other is a reason for quarantine (LS5).
func (e *Engine) recoverLog(rec shardmap.Record, applied state.AppliedState) (damage, err error) {
	// After a restart in place, Raft replays from the durable index, which may be lower.
	durable, _, err := e.DurableApplied(rec.Shard, rec.Arc.From)
	if err != nil {
		return nil, fmt.Errorf("read its durable index: %w", err)
	}
	index, damage, err := e.CheckLog(rec.Shard, max(durable.Index, 1)-1) // Raft reads the last entry even if it is applied
	if damage == nil || index > applied.Index {
		return damage, err
	}
	if durable.Index < applied.Index {
		if err := e.Flush(); err != nil {
			return nil, err
		}
	}
	return nil, e.log.Group(uint64(rec.Shard)).DropThrough(applied.Index, applied.Term)
}

// CheckLog reads a shard's log after an index, and returns the last entry of the whole log that is
// known to be damaged.
func (e *Engine) CheckLog(shard shardmap.ShardID, after uint64) (index uint64, damage, err error) {
	log := e.log.Group(uint64(shard))
	if err := log.Check(after+1, math.MaxUint64, func(int) error { return nil }); err != nil {
		return 0, nil, fmt.Errorf("read its log: %w", err)
	}
	index, damage = log.Damage()
	return index, damage, nil
}

// damageOrError tells what is damaged or missing from what only could not be read: a
// format of a newer build, a disk that answers with an error.
func damageOrError(what string, found bool, cause error) (damage, err error) {
	switch {
	case cause == nil && !found:
		return kverr.New(kverr.Internal, "%s: there is none", what), nil
	case Damaged(cause):
		return kverr.New(kverr.Internal, "%s: %w", what, cause), nil
	}
	return nil, fmt.Errorf("%s: %w", what, cause)
}

// Damaged reports whether an error says that what was read is not what was written:
// Pebble's checksums do, and so do our decoders.
func Damaged(err error) bool {
	var ours *kverr.Error
	return pebble.IsCorruptionError(err) || errors.As(err, &ours) && ours.Kind != kverr.Format
}

// recoverIngest is rule L2: the marker was synced before the ingest and is cleared
// after it, so the applied index tells whether the ingest happened.
func (e *Engine) recoverIngest(group uint64, m logstore.Marker, applied state.AppliedState) (damage, err error) {
	switch {
	case applied.Index < m.Index:
		return nil, e.log.DropIngest(group)
	case applied.Index == m.Index && applied.Term == m.Term:
		return nil, e.log.FinishIngest(group)
	}
	return kverr.New(kverr.Internal, "state is applied up to %d of term %d while a snapshot at %d of term %d was being ingested",
		applied.Index, applied.Term, m.Index, m.Term), nil
}

// checkBoot checks what a crash may have left of a group (L2). A record at its initial
// index, or at the one where a split made it, without a log is of a creation that has to be
// finished; an applied index past the log's end is a log that lost acknowledged entries.
func checkBoot(shard shardmap.ShardID, applied state.AppliedState, born uint64, log logstore.Info) (created bool, err error) {
	if !log.Exists {
		if applied.Index == InitialIndex || applied.Index == BlankIndex || applied.Index == born {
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
