package storage

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/keyindex"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// Descriptors is what the state database says of shards.
type Descriptors struct {
	Records []shardmap.Record
	Damage  error // what could not be read as a record
}

// ReadDescriptors finds every shard's record by skipping from span to span: a
// record says where its shard's span ends, and stands first in it. A slot with
// data and no readable record is noted and passed over; the log of its shard,
// which is then without a record, is quarantined by boot.
func (e *Engine) ReadDescriptors() (found Descriptors, err error) {
	index, _ := keyindex.Bounds()
	it, err := e.state.NewIter(&pebble.IterOptions{UpperBound: index})
	if err != nil {
		return Descriptors{}, fmt.Errorf("raftstore: read records: %w", err)
	}
	defer it.Close()
	for next := shardmap.Slot(0); next < shardmap.SlotEnd; {
		from, _ := state.Span(shardmap.Arc{From: next, To: shardmap.SlotEnd})
		if !it.SeekGE(from) {
			err := it.Error()
			if !pebble.IsCorruptionError(err) {
				return found, err
			}
			found.Damage = err
			// The damaged block may be the last one of the shard before: a record is
			// looked up without it.
			if rec, ok, err := state.ReadRecord(statedb.Read(e.state), next); err == nil && ok {
				found.Records = append(found.Records, rec)
				next = rec.Arc.To
				continue
			}
			edge, err := damageEnds(it, next)
			if err != nil {
				return Descriptors{}, err
			}
			next = max(edge, next+1)
			continue
		}
		if len(it.Key()) < 2 {
			return Descriptors{}, kverr.New(kverr.Internal, "raftstore: the state database holds a key of no slot: %x", it.Key())
		}
		slot := shardmap.Slot(binary.BigEndian.Uint16(it.Key()))
		// From the same view: a shard may be split meanwhile.
		rec, ok, err := state.ReadRecord(statedb.ReadIter(it), slot)
		switch {
		case err != nil && !Damaged(err):
			return Descriptors{}, err // a newer build's, or the disk's
		case err != nil:
			found.Damage = err
		case !ok:
			if found.Damage == nil {
				found.Damage = kverr.New(kverr.Internal, "slot %d holds data that no record covers", slot)
			}
		default:
			found.Records = append(found.Records, rec)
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

// ResidentOf is who this node is in a shard. Its log says so: the record may have moved on
// and no longer name the node, or name another replica on it. Without a log it is the
// replica that the record names, whose creation a crash interrupted, or nobody, 0: the
// record is then the rest of a removal.
func (e *Engine) ResidentOf(rec shardmap.Record) shardmap.ReplicaID {
	if info := e.log.Info(uint64(rec.Shard)); info.Replica != 0 {
		return shardmap.ReplicaID(info.Replica)
	}
	member, _ := rec.On(e.opts.Self)
	return member.ID
}

// DescriptorOf finds the stored record of a replica that does not run. damage is what
// could not be read meanwhile: it may have been that record.
func (e *Engine) DescriptorOf(shard shardmap.ShardID, replica shardmap.ReplicaID) (rec shardmap.Record, found bool, damage, err error) {
	stored, err := e.ReadDescriptors()
	if err != nil {
		return shardmap.Record{}, false, nil, err
	}
	for _, rec := range stored.Records {
		// One that its shard has removed is not in the record any more, and has no log.
		member, ok := rec.On(e.opts.Self)
		left := !ok && e.log.Info(uint64(shard)).Replica == 0
		if rec.Shard == shard && (left || ok && member.ID == replica) {
			return rec, true, nil, nil
		}
	}
	return shardmap.Record{}, false, stored.Damage, nil
}

// MergedAway reports whether a neighbour has a shard's slots here.
func (e *Engine) MergedAway(rec shardmap.Record) bool {
	stored, err := e.ReadDescriptors()
	return err == nil && slices.ContainsFunc(stored.Records, func(other shardmap.Record) bool {
		return other.Shard != rec.Shard && other.Arc.Contains(rec.Arc.From)
	})
}

// OthersWithin are the records of other shards that are on this node's disk within an arc.
func (e *Engine) OthersWithin(shard shardmap.ShardID, arc shardmap.Arc) (others []shardmap.Record, err error) {
	stored, err := e.ReadDescriptors()
	for _, rec := range stored.Records {
		if rec.Shard != shard && rec.Arc.Overlaps(arc) {
			others = append(others, rec)
		}
	}
	return others, err
}

// MadeBy reports whether a shard's log has the split that made another one: its log begins at the
// position of that entry.
func (e *Engine) MadeBy(of, child shardmap.ShardID, info logstore.Info) (from shardmap.Slot, made bool) {
	var entry raft.Log
	if e.log.Group(uint64(of)).GetLog(info.Boundary, &entry) != nil ||
		entry.Type != raft.LogCommand || entry.Term != info.BoundaryTerm || !state.IsSplit(entry.Data) {
		return 0, false
	}
	split, err := state.DecodeSplit(entry.Data)
	member, _ := split.Child.On(e.opts.Self)
	return split.Child.Arc.From, err == nil && split.Child.Shard == child && uint64(member.ID) == info.Replica
}
