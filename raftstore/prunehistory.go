package raftstore

import (
	"github.com/ringfort/ringfort/raftstore/history/keeper"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/shardmap"
)

// pruneHistory durably deletes the files that no replica may use. The caller has the turn of
// lifecycle, without which the node gains no slots.
func (s *Store) pruneHistory() error {
	stored, err := s.engine.ReadDescriptors()
	if err != nil {
		return err
	}
	return s.keeper.Prune(s.slotOwners(stored.Records))
}

// SlotOwners goes by the stored records, because during a split, a merge or a restart some slots have
// no running replica.
func (s *Store) slotOwners(records []shardmap.Record) (o keeper.SlotOwners) {
	for _, rec := range records {
		id := s.engine.ResidentOf(rec)
		if _, held := s.quarantined.get(rec.Shard); held {
			o.Quarantined = append(o.Quarantined, rec.Arc)
		} else if id != 0 && !s.engine.Log().IsRetired(logstore.Member{Group: uint64(rec.Shard), Replica: uint64(id)}) {
			o.Sound = append(o.Sound, rec.Arc)
		}
	}
	for _, g := range s.Groups() { // damage may hide its record
		o.Sound = append(o.Sound, g.Record().Arc)
	}
	o.Unreadable = len(o.Quarantined) < len(s.Quarantined())
	return o
}
