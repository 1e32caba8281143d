package replicas

import (
	"context"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/data/rangecheck"
	"github.com/ringfort/ringfort/raftstore/group"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/shardmap"
)

// DataShards gives clients' operations access to this node's shards, but for the system
// shard.
type DataShards struct{ local *Local }

var _ kvserver.Shards = DataShards{}

// DataShards returns the replicas as the data service uses them.
func (l *Local) DataShards() DataShards { return DataShards{l} }

// Map implements kvserver.Shards.
func (s DataShards) Map() *shardmap.Map { return s.local.maps.Map() }

// Group implements kvserver.Shards. N3: an operation that names the system shard
// finds nothing, whatever arc epoch it claims. A blank replica counts as absent: it serves nobody,
// and never hears of a leader if its move was abandoned, so it would keep requests from being forwarded.
func (s DataShards) Group(id shardmap.ShardID) (kvserver.Group, bool) {
	if id == shardmap.SystemShard {
		return nil, false
	}
	g, ok := s.local.Group(id)
	return dataGroup{g}, ok && !s.local.maps.Unpolled() && !g.Blank()
}

// LocalFor implements kvserver.Shards. The map only says where to look first; the
// group's own record decides.
func (s DataShards) LocalFor(slot shardmap.Slot) (kvserver.Group, bool) {
	if rec, ok := s.Map().Lookup(slot); ok && rec.Shard != shardmap.SystemShard {
		if g, ok := s.Group(rec.Shard); ok && g.Record().Arc.Contains(slot) {
			return g, true
		}
	}
	store := s.local.store.Load()
	if store == nil {
		return nil, false
	}
	for _, g := range store.Groups() {
		if g.Shard() != shardmap.SystemShard && g.Record().Arc.Contains(slot) {
			return s.Group(g.Shard())
		}
	}
	return nil, false
}

// SplitOff implements kvserver.Shards. What a shard's record says of its last split is what
// the new shard was when it began, so it is of use only until the map has that.
func (s DataShards) SplitOff(slot shardmap.Slot) (shardmap.Record, bool) {
	store := s.local.store.Load()
	if store == nil {
		return shardmap.Record{}, false
	}
	for _, g := range store.Groups() {
		child := g.Lineage().Child
		if _, known := s.Map().Shard(child.Shard); child.Arc.Contains(slot) && !known && !s.local.ruledOut(child) {
			return child, true
		}
	}
	return shardmap.Record{}, false
}

// NodeView opens a view of the replicas that Group would return, for kvserver.Options.NodeView.
func (s DataShards) NodeView(ctx context.Context, spec *replica.NodeReadSpec) (kvserver.NodeView, error) {
	store := s.local.store.Load()
	if store == nil {
		return nil, errNoStore
	}
	v, err := store.Scans().NodeView(ctx, spec, s.usable)
	if err != nil {
		return nil, err // without a typed nil
	}
	return v, nil
}

// Current is NodeView without the view, for kvserver.Options.CurrentReplicas.
func (s DataShards) Current(ctx context.Context, spec *replica.NodeReadSpec) (current []rangecheck.Current, err error) {
	store := s.local.store.Load()
	if store == nil {
		return nil, errNoStore
	}
	err = store.Scans().Current(ctx, spec, s.usable, func(g *group.Group, slots shardmap.Arc, epoch, now uint64) {
		current = append(current, rangecheck.Current{Replica: dataGroup{g}, Slots: slots, Epoch: epoch, ScanTime: now})
	})
	return current, err
}

var errNoStore = kverr.New(kverr.Unavailable, "this node is still starting; use another node")

func (s DataShards) usable(rec *shardmap.Record) bool {
	return !s.local.maps.Unpolled() && !s.local.ruledOut(*rec)
}

// dataGroup is a replica as clients' operations use it.
type dataGroup struct{ *group.Group }

// View implements kvserver.Group.
func (g dataGroup) View(ctx context.Context, spec replica.ReadSpec) (kvserver.View, error) {
	v, err := g.Group.View(ctx, spec)
	if err != nil {
		return nil, err // without a typed nil
	}
	return v, nil
}

// Watch implements kvserver.Group.
func (g dataGroup) Watch(ctx context.Context, after uint64, now bool) (kvserver.Watch, error) {
	return dataWatchOf(g.Group.Watch(ctx, after, now))
}

// Tail implements kvserver.Group.
func (g dataGroup) Tail() (kvserver.Watch, error) { return dataWatchOf(g.Group.Tail()) }

// dataWatch is a position in a replica's changes, as the watch hub uses it.
type dataWatch struct{ *group.Watch }

// Fork implements kvserver.Watch.
func (w dataWatch) Fork(after uint64) (kvserver.Watch, error) {
	return dataWatchOf(w.Watch.Fork(after))
}

func dataWatchOf(w *group.Watch, err error) (kvserver.Watch, error) {
	if err != nil {
		return nil, err
	}
	return dataWatch{w}, nil
}
