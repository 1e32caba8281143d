package replicas

import (
	"sync/atomic"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/node/membership/maps"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/shardmap"
)

// Local finds this node's replicas. It finds none until the store is attached.
type Local struct {
	self    shardmap.NodeID
	maps    *maps.Holder
	store   atomic.Pointer[raftstore.Store]
	started chan struct{} // capacity 1: the store has started a replica on its own
}

// NewLocal returns a Local without a store.
func NewLocal(self shardmap.NodeID, holder *maps.Holder) *Local {
	return &Local{self: self, maps: holder, started: make(chan struct{}, 1)}
}

// Attach makes the replicas of an open store visible.
func (l *Local) Attach(store *raftstore.Store) { l.store.Store(store) }

// Store returns the store, or nil while it is being opened.
func (l *Local) Store() *raftstore.Store { return l.store.Load() }

// Started implements raftstore.Events.Started.
func (l *Local) Started(shardmap.ShardID) { wake.Up(l.started) }

// Refused implements peers.Options.Refused. The followers of a node that refuses connections elect
// a new leader without waiting for the timeout.
func (l *Local) Refused(node shardmap.NodeID) {
	if store := l.store.Load(); store != nil {
		store.Watchdog().Succeed(node)
	}
}

// Group returns the running local replica of a shard, unless the map rules it out.
func (l *Local) Group(id shardmap.ShardID) (*group.Group, bool) {
	store := l.store.Load()
	if store == nil {
		return nil, false
	}
	g, runs := store.Group(id)
	if !runs || l.ruledOut(g.Record()) {
		return nil, false
	}
	return g, true
}

// ruledOut reports whether the map fences a shard (RC3) or has given its slots to another (RC6). A
// local replica of such a shard may be kept for a long time, but it must not serve or campaign.
func (l *Local) ruledOut(rec shardmap.Record) bool {
	m := l.maps.Map()
	return m.Fenced(rec) || recovery.Displaced(m, rec, func(id shardmap.ShardID) shardmap.Record {
		if g, runs := l.store.Load().Group(id); runs {
			return g.Record()
		}
		return shardmap.Record{}
	})
}

// MayCampaign reports whether a replica may ask for votes: not before maps.Syncer.Compare, and never
// where a newer record than its own does not name it. It was removed then.
func (l *Local) MayCampaign(shard uint64, replica shardmap.ReplicaID) bool {
	g, here := l.Group(shardmap.ShardID(shard))
	if !here || !l.maps.Compared() {
		return false
	}
	rec, _ := l.maps.Map().Shard(g.Shard())
	member, named := rec.On(l.self)
	return named && member.ID == replica || rec.MemberEpoch <= g.Record().MemberEpoch
}

// Accepts implements transport.Options.Accepts.
func (l *Local) Accepts(shard uint64, sender shardmap.ReplicaID) bool {
	g, runs := l.Group(shardmap.ShardID(shard))
	return !runs || recovery.Accepts(l.maps.Map(), g.Record(), sender)
}

// ForSlot returns this node's replica for a slot, even if the shard map lags behind a split.
func (l *Local) ForSlot(slot shardmap.Slot) (*group.Group, bool) {
	g, here := l.DataShards().LocalFor(slot)
	if !here {
		return nil, false
	}
	return l.store.Load().Group(g.Record().Shard)
}
