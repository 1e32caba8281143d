package raftstore

import (
	"context"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/statedb"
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
	stored, err := s.engine.ReadDescriptors()
	if err != nil {
		return nil, err
	}
	var all []StoredReplica
	for _, rec := range stored.Records {
		r := StoredReplica{ID: s.engine.ResidentOf(rec), Record: rec}
		if g, runs := s.Group(rec.Shard); runs {
			now := g.Applied().Current()
			_, led := g.Leader()
			r.Record, r.Lineage, r.Version = now.Record, now.Lineage, now.Version
			r.Readable, r.HasLeader = !g.Blank(), led || g.Leads()
		} else {
			applied, _, err := state.LoadPosition(statedb.Read(s.engine.State()), rec.Arc.From)
			if err != nil && !storage.Damaged(err) {
				return nil, err
			}
			r.Version = applied.LastVersion
			r.Readable = r.ID != 0 && applied.Index >= storage.InitialIndex && !s.RetiredOrQuarantined(rec.Shard, r.ID) // it is about to start
		}
		all = append(all, r)
	}
	return all, nil
}
