package maps

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/node/control/recovery"
	"github.com/ringfort/ringfort/node/membership/identity"
	"github.com/ringfort/ringfort/shardmap"
)

// Holder holds the newest shard map this node has seen.
type Holder struct {
	cluster func() string
	logger  *slog.Logger
	current atomic.Pointer[shardmap.Map]
	changed wake.Broadcast
	// loaded is the epoch of the map that the node read from its disk at the start, or 0. A newer
	// map may arrive before Syncer.Publish runs.
	loaded uint64
	// unpolled is set from the start of a node with a stored map until every other member has been
	// asked once for a newer one. Until then a local replica may be fenced without our knowledge.
	unpolled atomic.Bool
	compared atomic.Bool   // see Syncer.Compare
	applied  chan struct{} // capacity 1: the system shard has applied something
}

// NewHolder returns a holder without a map. Call Load before offering it one.
func NewHolder(logger *slog.Logger) *Holder {
	return &Holder{logger: logger, applied: make(chan struct{}, 1)}
}

// Load ties the holder to the cluster of a data directory, and takes the map that is saved there.
// It returns that map, or nil.
func (h *Holder) Load(dir *identity.Dir) *shardmap.Map {
	h.cluster = dir.ClusterID
	stored, err := dir.LoadMap()
	if err != nil {
		h.logger.Warn("could not load the saved shard map; continuing without it", "error", err)
	}
	if stored == nil {
		return nil
	}
	m, err := wire.MapFromProto(stored)
	if err != nil {
		h.logger.Warn("the saved shard map cannot be used; continuing without it", "error", err)
		return nil
	}
	if h.Offer(m) {
		h.loaded = m.Epoch()
	}
	h.unpolled.Store(len(m.Nodes()) > 1)
	return m
}

// Map returns the newest map, nil while there is none.
func (h *Holder) Map() *shardmap.Map { return h.current.Load() }

// Offer takes a map if it is newer (N2) and reports whether it was.
func (h *Holder) Offer(m *shardmap.Map) bool {
	if m == nil {
		return false
	}
	if own := h.cluster(); m.ClusterID() != own {
		h.logger.Error("ignored a shard map from another cluster", "its", m.ClusterID(), "own", own)
		return false
	}
	for {
		held := h.current.Load()
		if !recovery.Supersedes(m, held) {
			return false
		}
		if h.current.CompareAndSwap(held, m) {
			h.changed.Fire()
			return true
		}
	}
}

// Await waits until a map is held.
func (h *Holder) Await(ctx context.Context) (*shardmap.Map, error) {
	for {
		changed := h.changed.Next()
		if m := h.Map(); m != nil {
			return m, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Changed returns a channel that the next map closes. Call it before Map.
func (h *Holder) Changed() <-chan struct{} { return h.changed.Next() }

// Reannounce wakes those who wait for a new map, so that they compare the current one with the
// local replicas again.
func (h *Holder) Reannounce() { h.changed.Fire() }

// SystemShardApplied notes that the local replica of the system shard may have a newer map. It
// does not block.
func (h *Holder) SystemShardApplied() { wake.Up(h.applied) }

// Unpolled reports whether the node has started with a saved map and has not yet asked every other
// member for a newer one.
func (h *Holder) Unpolled() bool { return h.unpolled.Load() }

// Compared reports whether a majority has answered [Syncer.Compare], or its time is over.
func (h *Holder) Compared() bool { return h.compared.Load() }

// Others returns the nodes of the map except self.
func (h *Holder) Others(self shardmap.NodeID) []shardmap.Node {
	return slices.DeleteFunc(slices.Clone(h.Map().Nodes()), func(node shardmap.Node) bool { return node.ID == self })
}
