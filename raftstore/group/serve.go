package group

import (
	"github.com/ringfort/ringfort/raftstore/lease"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the methods through which a node's services use a replica as a whole. Their interfaces
// name these, so that the services need not import Raft or Pebble.

// Get reads keys. See [reads.Reader.Get].
func (g *Group) Get(r *replica.Read) { g.reads.Get(r) }

// CachedVersion returns the version of a key, if this replica leads and has it in memory, and it has no TTL.
func (g *Group) CachedVersion(key []byte) (version uint64, known bool) {
	return g.reads.CachedVersion(key)
}

// AbsentSince returns a version from which a key has been absent. See [changes.Buffer.AbsentSince].
func (g *Group) AbsentSince(key []byte, version uint64) uint64 {
	return g.changes.Load().AbsentSince(key, version)
}

// AppliedVersion returns the last version that was applied here, or zero if the replica serves nobody.
func (g *Group) AppliedVersion() replica.ArcVersion {
	if g.role.ServesNobody() != nil {
		return replica.ArcVersion{}
	}
	applied := g.applied.Current()
	return replica.ArcVersion{Arc: applied.Record.Arc, Version: applied.Version}
}

// Propose hands writes to the shard. See [writes.Writer.Propose].
func (g *Group) Propose(w *replica.Write) { g.writes.Propose(w) }

// Admits returns why this replica, if it leads, would refuse an operation now.
func (g *Group) Admits(op *state.Op) error { return g.writes.Admits(op) }

// Leader returns the leader as this replica sees it, or false while it knows none.
func (g *Group) Leader() (shardmap.LeaderHint, bool) { return g.role.Leader() }

// Leads reports whether this replica leads, whether or not it serves yet.
func (g *Group) Leads() bool { return g.role.Leads() }

// Leases returns the table of cache leases, or nil if this replica does not lead.
func (g *Group) Leases() *lease.Table { return g.role.Leases() }

// ShardTime returns the shard's current time at its leader. See [role.Role.ShardTime].
func (g *Group) ShardTime() (uint64, bool) { return g.role.ShardTime() }

// Record returns the shard's descriptor as last applied here.
func (g *Group) Record() shardmap.Record { return g.applied.Record() }

// Lineage returns the shard's latest split and merge as applied here.
func (g *Group) Lineage() state.Lineage { return g.applied.Lineage() }

// Blank reports whether the replica still waits for its first snapshot.
func (g *Group) Blank() bool { return g.applied.Blank() }

// Locks returns the replica's table of transaction locks.
func (g *Group) Locks() *locks.Table { return g.applied.Locks() }

// ScanLocal walks the applied keys of the system shard. See [applied.Replica.ScanLocal].
func (g *Group) ScanLocal(fn func(key, value []byte, version uint64) error) error {
	return g.applied.ScanLocal(fn)
}
