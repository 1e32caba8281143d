package raftstore

import (
	"time"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/raftstore/group/cleanup"
)

// This file tells package cleanup about the replicas.

func (g *Group) newCleanup() *cleanup.Replica {
	s := g.store
	return cleanup.New(cleanup.Env{
		ID: g.shard, DB: s.state, Locks: g.locks, Propose: g.Propose, Stop: s.stopping,
		Shard: func() cleanup.Shard {
			applied := g.applied.Load()
			return cleanup.Shard{
				Serving: g.serves() && !applied.lineage.Frozen() && !s.isStopping(),
				Slots:   applied.record.Arc, Index: applied.index, Time: g.shardNow(),
				Ranks:   feature.LargeCollections.EnabledAt(s.Level()),
				Unindex: feature.Unindexing.EnabledAt(s.Level()),
				Urgent:  g.admission.ShortOfSpace() || s.compactions.running.Load(),
			}
		},
		ReadFailed: func(message string, err error) {
			s.readFailed(err)
			s.opts.Logger.Warn(message, "shard", g.shard, "err", err)
		},
	})
}

func (s *Store) cleanUp(time.Time) {
	for _, g := range s.Groups() {
		g.cleanup.Tick(&s.loops)
		if leases := g.Leases(); leases != nil {
			leases.Tick()
		}
	}
}
