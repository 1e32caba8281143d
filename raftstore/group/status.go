package group

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/group/admission"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/raftstore/storage/diskhealth"
	"github.com/ringfort/ringfort/shardmap"
)

// Status is a group as its local replica sees it.
type Status struct {
	Shard     shardmap.ShardID
	Replica   shardmap.ReplicaID
	State     string // "leader", "follower", "candidate", "shutdown"
	Term      uint64
	LastIndex uint64
	Commit    uint64
	Applied   uint64
	Version   uint64          // the shard's last version, as applied here
	Leader    shardmap.NodeID // empty when unknown
	Ready     bool            // leads, and its own term's first entry is applied
	// CaughtUp: it serves as the leader, or is at most a few seconds behind the leader.
	CaughtUp bool
	// Receiving: a snapshot is being received or installed.
	Receiving bool
	// Indexed: the key index covers all of the replica's slots. Never true of the system shard.
	Indexed bool
	// Restarts is how often the replica was restarted in place since the process
	// started, LastRestart why it was the last time.
	Restarts    uint64
	LastRestart string
	// FirstIndex is the oldest index whose term the log still knows.
	FirstIndex uint64
	// LogBytes is the size of the log, negative while it is not known.
	LogBytes int64
	// QueuedWrites and QueuedBytes wait for the proposer or are in flight.
	QueuedWrites, QueuedBytes int
	// QueuedReads is the keys of reads that wait.
	QueuedReads int
	// WatchBytes is what is remembered for those who watch, of the changes after
	// WatchFloor.
	WatchBytes int64
	WatchFloor uint64
	// Requests is the size of the request table as of Applied.
	Requests state.RequestStats
	// NoQuorumFor is how long the group has had no leader with a quorum, as far
	// as this replica can tell; 0 while it has one.
	NoQuorumFor time.Duration
	// Problem is what is wrong with the replica, in words; empty when nothing is.
	Problem string
	// Served is the keys written here as the leader, and those read, since the replica started.
	Served uint64
	// Written is the part of Served that was written.
	Written uint64
	// ApplyTime is how long the apply loop has been busy since the replica started.
	ApplyTime time.Duration
	// EphemeralPercent and RequestsPercent are how full these two tables are.
	EphemeralPercent, RequestsPercent int
}

// Status describes the local replica now.
func (g *Group) Status() Status {
	v := g.applied.Current()
	st := Status{
		Shard: g.shard, Replica: g.replica, State: stateName(g.role.Raft().State()),
		Term: g.role.Raft().CurrentTerm(), LastIndex: g.role.Raft().LastIndex(), Commit: g.role.Raft().CommitIndex(),
		Applied: v.Index, Version: v.Version, NoQuorumFor: g.role.NoQuorumFor(),
		LogBytes: g.log.Bytes(), Requests: v.Requests,
	}
	st.FirstIndex, _ = g.log.FirstIndex() // from memory: it does not fail
	st.QueuedWrites, st.QueuedBytes = g.admission.Writes.Size()
	st.QueuedReads, _ = g.admission.Reads.Size()
	st.WatchBytes, st.WatchFloor, _ = g.changes.Load().Size()
	if h, ok := g.Leader(); ok {
		st.Leader = h.Node
	}
	st.Ready = g.role.Serves()
	st.CaughtUp, st.Receiving = g.caughtUp(), g.role.Transport().Receiving()
	st.Indexed = g.engine.Index().Covers(g.Record().Arc)
	st.Restarts, st.LastRestart = g.restarts, g.lastRestart
	st.Problem = g.problem()
	st.Served, st.Written = g.served.Count(), g.written.Count()
	st.ApplyTime = time.Duration(g.applyTime.Load())
	st.EphemeralPercent, st.RequestsPercent = g.ephemeral.Percent(), v.RequestFill.Percent
	return st
}

// problem says in words what keeps a replica that runs from doing its part.
func (g *Group) problem() string {
	switch stall := g.health.Problem(); {
	case stall != "":
		return stall
	case g.applied.Frozen() != nil:
		return "not serving requests: the shard is being merged into its neighbour"
	case g.admission.Quorum().Has(admission.QuorumFull) && g.shard != shardmap.SystemShard:
		return "rejecting writes: a majority of the shard's replicas are out of disk space"
	case time.Since(time.Unix(0, g.lastFault.Load())) < faultShownFor:
		return "a command on a collection has failed internally; see the node's log, and run kvctl cluster verify" // see health.Replica.Impaired
	case g.role.Serves() && g.ephemeral.Full(state.NewestRules):
		return "rejecting new ephemeral keys: " + state.EphemeralFull.String() // package health recognizes this beginning
	}
	return ""
}

func stateName(s raft.RaftState) string {
	switch s {
	case raft.Leader:
		return "leader"
	case raft.Candidate:
		return "candidate"
	case raft.Follower:
		return "follower"
	}
	return "shutdown"
}

// Indexing reports whether the key index has yet to cover the replica. That is never so for the
// system shard.
func (g *Group) Indexing() bool {
	return g.shard != shardmap.SystemShard && !g.engine.Index().Covers(g.Record().Arc)
}

func (g *Group) progress() diskhealth.Progress {
	return diskhealth.Progress{
		Record: g.Record(), HandedOver: g.role.Raft().AppliedIndex(), Commit: g.role.Raft().CommitIndex(),
		Applied: g.applied.Current().Index, Ready: g.role.Serves(),
		HearsLeader: time.Since(g.role.Transport().KnownCommit().At) < 2*g.env.Roles.Election.Timeout(),
	}
}

// caughtUp reports whether the replica could take another member's place in the quorum without a
// noticeable pause (see package catchup).
func (g *Group) caughtUp() bool {
	return g.role.Serves() || !g.role.Transport().Receiving() && g.role.Transport().CatchUp().CaughtUp(time.Now(), g.applied.Current().Index, g.lacksOnlyRetained())
}

// lacksOnlyRetained estimates whether the other members still have the entries that this replica
// lacks, supposing that they keep as much log as this node. It leaves half of that as a margin.
func (g *Group) lacksOnlyRetained() bool {
	first, _ := g.log.FirstIndex() // both are read from memory
	last, _ := g.log.LastIndex()
	commit := g.role.Transport().KnownCommit().Index
	if commit <= last+KeptEntries/2 {
		return true
	}
	if last <= first { // there is no entry to estimate their size from
		return false
	}
	entryBytes := g.log.Bytes() / int64(last-first)
	return int64(commit-last)*entryBytes <= g.env.Host.RetainedLogBytes()/2
}

// InheritCatchUp spares a new shard the wait for its first heartbeat.
func (g *Group) InheritCatchUp(parent *Group) {
	if parent.caughtUp() {
		g.role.Transport().CatchUp().Assume(time.Now())
	}
}
