package raftstore

import (
	"github.com/ringfort/ringfort/raftstore/history/backfill"
	"github.com/ringfort/ringfort/shardmap"
)

// Backfill returns what fetches the missing history of the node's replicas.
func (s *Store) Backfill() *backfill.Filler { return s.backfill }

func (s *Store) newBackfill() *backfill.Filler {
	return backfill.New(backfill.Options{
		Files: s.historyFiles, Replicas: servingReplicas{s}, Peers: s.opts.HistoryPeers, Limiter: s.snapshotRate, Logger: s.opts.Logger,
	})
}

// servingReplicas implements backfill.Replicas.
type servingReplicas struct{ store *Store }

func (r servingReplicas) All() (all []backfill.Replica) {
	for _, g := range r.store.Groups() {
		if replica, serves := r.Find(g.shard); serves {
			all = append(all, replica)
		}
	}
	return all
}

func (r servingReplicas) Find(shard shardmap.ShardID) (backfill.Replica, bool) {
	g, runs := r.store.Group(shard)
	if !runs || shard == shardmap.SystemShard || g.servesNobody() != nil {
		return backfill.Replica{}, false
	}
	now := g.applied.Load()
	return backfill.Replica{ID: g.replica, Record: now.record, Version: now.version}, true
}
