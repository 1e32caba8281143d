package replica

import (
	"slices"

	"github.com/ringfort/ringfort/raftstore/state"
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
	// ExpiredBy, if it is not 0, is the latest shard time by which the view may hide expired keys.
	ExpiredBy uint64
	// FirstExpirations have shard times that the view of an overlapping shard must not reach. They need no order.
	FirstExpirations []ArcVersion
	// Moment asks for NodeViewInfo.OneMoment about these stored keys. It requires the linearizable level.
	Moment *KeyRange
	// SkipLocks keeps a linearizable view from waiting for transactions, whose locks the caller has noted.
	SkipLocks bool
	// Keep asks for NodeViewInfo.Snapshot.
	Keep bool
	// Unlimited exempts the view from the node's limit, because the caller has its own.
	Unlimited bool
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
	// Earlier has, for each part, a version from before the replica was made current. It may be nil.
	Earlier []uint64
	// Served is the weakest way in which a part was served.
	Served ServedBy
	Locked map[string]bool // keys that transactions hold, which do not expire meanwhile
	// OneMoment says that the view has one shard, in which no writer had locked a key of the spec's Moment.
	// Those keys then need no check (RG2).
	OneMoment bool
	// Snapshot outlasts the view, and the caller closes it. It is nil unless it was asked for and can be kept.
	Snapshot Snapshot
	// NotKept says why a Snapshot that was asked for is nil.
	NotKept NoSnapshot
}

// Snapshot is the moment of a NodeView. It is safe for concurrent use.
type Snapshot interface {
	// View shows the slots and the range of a spec, without the keys that had expired. The caller
	// bounds the number of views. An error that is not a NoSnapshot is temporary.
	View(*NodeReadSpec) (NodeView, error)
	Close()
}

// NoSnapshot says why a node has no snapshot for a read. Clients put it into their errors as a clause.
type NoSnapshot string

func (n NoSnapshot) Error() string { return string(n) }

// The causes that a store knows. After ErrOtherKeys, the snapshot still exists.
const (
	ErrOtherKeys      NoSnapshot = "the snapshot was kept for other keys"
	ErrNoSlotsServed  NoSnapshot = "the node could serve none of the slots"
	ErrStopping       NoSnapshot = "the node is stopping"
	ErrReplicaDamaged NoSnapshot = "a replica on the node was quarantined"
	ErrPinnedMemory   NoSnapshot = "the snapshots of replicas that have left the node held too much memory"
	ErrSnapshotPurged NoSnapshot = "a purge of the change history has ended the snapshot"
	ErrLowDiskSpace   NoSnapshot = "the node keeps no snapshots while its disk space is low"
)

// Within describes a view of the same snapshot for fewer slots, which are sorted and disjoint.
func (v *NodeViewInfo) Within(slots []shardmap.Arc) (NodeViewInfo, error) {
	some, i := NodeViewInfo{Served: v.Served, Locked: v.Locked}, 0
	for _, rest := range slots {
		for rest.From < rest.To {
			for i < len(v.Parts) && v.Parts[i].Slots.To <= rest.From {
				i++
			}
			if i == len(v.Parts) || !v.Parts[i].Slots.Contains(rest.From) {
				return some, ErrOtherKeys
			}
			part := v.Parts[i]
			part.Slots = shardmap.Arc{From: rest.From, To: min(rest.To, part.Slots.To)}
			part.Indexed = part.Indexed && (len(slots) > 1 || slots[0].Len() > 1) // one slot is in key order already
			some.Parts, some.Versions = append(some.Parts, part), append(some.Versions, v.Versions[i])
			rest.From = part.Slots.To
		}
	}
	return some, nil
}

// HasExpired reports whether a stored key of the view counts as absent.
func (v *NodeViewInfo) HasExpired(slot shardmap.Slot, key []byte, value *state.Value) bool {
	due := func(p scan.Part) bool { return p.Slots.Contains(slot) && value.Due(p.Now) }
	return value.Expires != 0 && slices.ContainsFunc(v.Parts, due) && !v.Locked[string(key)]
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
