package group

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/applybatch"
	"github.com/ringfort/ringfort/raftstore/group/cleanup"
	"github.com/ringfort/ringfort/raftstore/group/load"
	"github.com/ringfort/ringfort/raftstore/group/reads"
	"github.com/ringfort/ringfort/raftstore/group/role"
	"github.com/ringfort/ringfort/raftstore/group/writes"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/lease/ephemeral"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/diskhealth"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/views/census"
	"github.com/ringfort/ringfort/shardmap"
)

// Group is the local replica of one shard. It is safe for concurrent use.
type Group struct {
	shard   shardmap.ShardID
	replica shardmap.ReplicaID
	env     *Env
	engine  *storage.Engine
	log     *logstore.Group
	guard   *logGuard

	applied *applied.Replica
	role    *role.Role
	reads   *reads.Reader
	writes  *writes.Writer

	ephemeral *ephemeral.Table
	cleanup   *cleanup.Replica
	census    census.Notes
	admission *admission.Replica
	health    *diskhealth.Replica
	served    load.Sampler
	written   load.Sampler // the writes among served

	machine     *state.Machine // the apply loop's alone, except that Recall reads it
	machineTurn chan struct{}  // capacity 1: held while the machine changes, and by Recall
	batches     *applybatch.Collector
	applying    atomic.Bool
	applyTime   atomic.Int64 // in ns, since the replica started
	changes     atomic.Pointer[changes.Buffer]
	observer    atomic.Pointer[Observer]
	discarded   atomic.Uint64 // the time of the last state.Discard that this process has applied
	discardTerm atomic.Uint64 // the term of that entry
	lastFault   atomic.Int64  // see reportFaults; in ns since 1970

	observations chan raft.Observation
	unsettled    chan struct{} // capacity 1: see Tick
	elected      chan struct{} // capacity 1: a leadership began
	releasing    chan struct{} // capacity 1: held from the release of leases until a split or freeze is proposed
	changing     atomic.Bool   // a change of members is under way, or waits for a learner
	restarting   atomic.Bool   // DropDamage has asked for a restart
	changeAsked  atomic.Bool   // raft has been asked for it

	// These are fixed when the replica opens.
	begun       *state.AppliedState // what it began with, if that was not durable yet after a split
	openedTerm  uint64              // of the last log entry; only with Env.MaybeRolledBack
	restarts    uint64
	lastRestart string

	closing chan struct{}
	workers sync.WaitGroup
}

// Node returns the node that has the replica.
func (g *Group) Node() shardmap.NodeID { return g.env.Self }

// Shard is the shard this group replicates.
func (g *Group) Shard() shardmap.ShardID { return g.shard }

// Replica is the id of the local replica.
func (g *Group) Replica() shardmap.ReplicaID { return g.replica }

// Engine returns the storage that has the replica.
func (g *Group) Engine() *storage.Engine { return g.engine }

// Log returns the replica's Raft log.
func (g *Group) Log() *logstore.Group { return g.log }

// Applied returns the replica's applied state.
func (g *Group) Applied() *applied.Replica { return g.applied }

// Role returns the replica's place in its Raft group.
func (g *Group) Role() *role.Role { return g.role }

// Reads returns the replica's read path.
func (g *Group) Reads() *reads.Reader { return g.reads }

// Writes returns the replica's write path.
func (g *Group) Writes() *writes.Writer { return g.writes }

// Changes returns the buffer of recent changes. A split or a merge replaces it.
func (g *Group) Changes() *changes.Buffer { return g.changes.Load() }

// Admission returns the replica's part of admission control.
func (g *Group) Admission() *admission.Replica { return g.admission }

// Cleanup returns the jobs that remove the replica's expired keys and garbage.
func (g *Group) Cleanup() *cleanup.Replica { return g.cleanup }

// Health returns the replica's part of the detection of disk stalls.
func (g *Group) Health() *diskhealth.Replica { return g.health }

// Applying reports whether the apply loop is busy.
func (g *Group) Applying() bool { return g.applying.Load() }

// WriteMiddle is the slot from which on about half of the keys lie that were written here lately. It is 0
// where a split would not share the work: nearly all are of one slot, or they have become too rare to fill
// the request table.
func (g *Group) WriteMiddle() shardmap.Slot {
	if g.applied.Current().RequestFill.Overdue(g.role.ShardNow()) {
		return 0
	}
	return g.written.Middle(g.Record().Arc)
}

// CensusNotes returns where the replica may have new etcd namespaces.
func (g *Group) CensusNotes() *census.Notes { return &g.census }

// EphemeralMiddle is like WriteMiddle, but counts the shard's ephemeral keys.
func (g *Group) EphemeralMiddle() shardmap.Slot { return g.ephemeral.Middle() }

// SampledSlots returns the slots of a sample of the keys that were served here most recently.
func (g *Group) SampledSlots() []shardmap.Slot { return g.served.Sampled(g.Record().Arc) }

// Stop ends the group: no new work, transport first so that nothing is in the
// air, then raft, then everybody who still waits is told.
func (g *Group) Stop() error {
	return g.StopWith(kverr.New(kverr.Closed, "shard %d: the node is stopping", g.shard))
}

// StopWith is stop with another answer to those who wait.
func (g *Group) StopWith(why error) error {
	close(g.closing)
	g.changes.Load().End(why)
	g.endLeadership(nil)
	g.writes.Close(why)
	err := g.role.Transport().Close()
	if e := g.role.Raft().Shutdown().Error(); e != nil {
		err = errors.Join(err, e)
	}
	g.workers.Wait()
	g.changes.Load().End(why) // a split may have been applied in the meantime
	g.writes.Close(why)
	g.writes.Proposals().Abandon()
	g.reads.Close(why)
	g.Locks().Close()
	g.ephemeral.Close()
	g.env.Views.EndOf(g.applied, why)
	return err
}

// StoppedAt returns the descriptor and the position of a replica that has stopped.
func (g *Group) StoppedAt() (shardmap.Record, state.AppliedState) {
	at := state.AppliedState{LastVersion: g.machine.LastVersion()}
	at.Index, at.Term = g.machine.Applied()
	return g.machine.Record(), at
}
