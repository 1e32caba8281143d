package replica

import (
	"slices"

	"github.com/ringfort/ringfort/raftstore/state/scan"
	"github.com/ringfort/ringfort/shardmap"
)

// NodeReadSpec says what a view of several replicas of one node must show.
type NodeReadSpec struct {
	// ReadSpec holds for each replica. A view requires its Range; MinVersion and AnyReplica are not used.
	ReadSpec
	// Slots are sorted and disjoint.
	Slots []shardmap.Arc
	// MinVersions, for a Session or BoundedStale read, are sorted and disjoint. A shard must have reached all that
	// overlap its slots.
	MinVersions []ArcVersion
}

// ArcVersion is a shard version that holds for a range of slots.
type ArcVersion struct {
	Arc     shardmap.Arc
	Version uint64
}

// NodeViewInfo describes a view of a node. Each slot that was asked for is in one part or one refusal.
type NodeViewInfo struct {
	Parts    []scan.Part // sorted
	Versions []uint64    // for each part, its shard's last version in the view
	Refused  []Refusal   // sorted
	// Served is the weakest way in which a part was served.
	Served ServedBy
	Locked map[string]bool // keys that transactions hold, which do not expire meanwhile
}

// UnexpiredParts returns the parts for a scan that shows every key until it is removed (RG2).
func (v *NodeViewInfo) UnexpiredParts() []scan.Part {
	parts := slices.Clone(v.Parts)
	for i := range parts {
		parts[i].Now = 0
	}
	return parts
}

// NodeView is one moment of several replicas, as *scans.NodeView is.
type NodeView interface {
	Info() *NodeViewInfo
	// Use gives the cursors to fn, which must not block.
	Use(fn func(scan.NodeCursors) error) error
	Close()
}

// Refusal is slots that a view does not show.
type Refusal struct {
	Slots shardmap.Arc
	// Shard and Err say which replica cannot serve them, and why. Both are zero if the node has none.
	Shard shardmap.ShardID
	Err   error
}
