package raftstore

import (
	"context"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/statedb"
	"github.com/ringfort/ringfort/shardmap"
)

// StoredReplica describes a replica on this node's disk, whether it runs or not.
type StoredReplica struct {
	ID        shardmap.ReplicaID
	Record    shardmap.Record
	Lineage   state.Lineage
	Version   uint64 // the last one applied
	Readable  bool   // it has data, and is neither quarantined nor retired
	HasLeader bool
}

// Inventory lists the replicas whose records can be read from disk.
func (s *Store) Inventory(ctx context.Context) ([]StoredReplica, error) {
	release, err := s.lifecycleTurn(ctx) // keeps the databases open
	if err != nil {
		return nil, err
	}
	defer release()
	stored, err := s.storedRecords()
	if err != nil {
		return nil, err
	}
	var all []StoredReplica
	for _, rec := range stored.records {
		r := StoredReplica{ID: s.residentOf(rec), Record: rec}
		if g, runs := s.Group(rec.Shard); runs {
			now := g.applied.Load()
			_, led := g.Leader()
			r.Record, r.Lineage, r.Version = now.record, now.lineage, now.version
			r.Readable, r.HasLeader = !g.Blank(), led || g.Leads()
		} else {
			applied, _, err := state.LoadPosition(statedb.Read(s.state), rec.Arc.From)
			if err != nil && !damaged(err) {
				return nil, err
			}
			r.Version = applied.LastVersion
			r.Readable = r.ID != 0 && applied.Index >= initialIndex && !s.RetiredOrQuarantined(rec.Shard, r.ID) // it is about to start
		}
		all = append(all, r)
	}
	return all, nil
}
