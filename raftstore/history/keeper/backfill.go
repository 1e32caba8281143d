package keeper

import (
	"github.com/ringfort/ringfort/raftstore/history/backfill"
	"github.com/ringfort/ringfort/shardmap"
)

// Connect must be called once, when the engine is open. Without peers, no missing history is fetched.
func (k *Keeper) Connect(peers backfill.Peers) {
	k.backfill = backfill.New(backfill.Options{
		Files: k.engine.History(), Replicas: servingReplicas{&k.opts}, Peers: peers, Limiter: k.engine.SnapshotRate(), Logger: k.opts.Logger,
	})
}

// Backfill returns what fetches the missing history of the node's replicas.
func (k *Keeper) Backfill() *backfill.Filler { return k.backfill }

// servingReplicas implements backfill.Replicas.
type servingReplicas struct{ opts *Options }

func (r servingReplicas) All() (all []backfill.Replica) {
	for _, g := range r.opts.Groups() {
		if replica, serves := r.Find(g.Shard()); serves {
			all = append(all, replica)
		}
	}
	return all
}

func (r servingReplicas) Find(shard shardmap.ShardID) (backfill.Replica, bool) {
	g, runs := r.opts.Group(shard)
	if !runs || shard == shardmap.SystemShard || g.Role().ServesNobody() != nil {
		return backfill.Replica{}, false
	}
	now := g.Applied().Current()
	return backfill.Replica{ID: g.Replica(), Record: now.Record, Version: now.Version}, true
}
