package role

import (
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/ringfort/ringfort/raftstore/group/applied"
	"github.com/ringfort/ringfort/raftstore/group/electiontimer"
	"github.com/ringfort/ringfort/raftstore/storage"
	"github.com/ringfort/ringfort/raftstore/storage/diskhealth"
	"github.com/ringfort/ringfort/raftstore/storage/logstore"
	"github.com/ringfort/ringfort/raftstore/transport"
	"github.com/ringfort/ringfort/shardmap"
)

// Role is one replica's place in its Raft group. It is safe for concurrent use.
type Role struct {
	shard   shardmap.ShardID
	replica shardmap.ReplicaID
	self    raft.ServerID
	shared  *Shared
	engine  *storage.Engine
	applied *applied.Replica
	log     *logstore.Group
	health  *diskhealth.Replica
	closing <-chan struct{}

	raft  *raft.Raft
	trans *transport.Group

	leadership   atomic.Pointer[Leadership]
	leader       atomic.Pointer[shardmap.LeaderHint] // last reported
	followed     atomic.Pointer[shardmap.NodeID]     // who led last
	leaderless   atomic.Int64                        // clock.Mono at which the leader was lost, +1; 0 while there is one
	leaderTime   atomic.Pointer[applied.TimeFloor]   // as a leader has last reported it
	toldMembers  atomic.Uint64                       // index of the configuration that the transport knows
	transferring atomic.Bool
	lastChoice   atomic.Uint64 // the replica that this one has last chosen as its successor

	// These belong to AdjustElectionTimeout.
	lateVotes lateVotes
	timers    electiontimer.Timers
}

// New returns the role of a replica that knows no leader. A replica may apply entries before Raft
// starts, so SetTransport and SetRaft come later.
func New(s *Shared, a *applied.Replica, log *logstore.Group, health *diskhealth.Replica) *Role {
	r := &Role{
		shard: a.Shard(), replica: a.ID(), self: transport.ServerID(s.Self, a.ID()),
		shared: s, engine: s.Engine, applied: a, log: log, health: health, closing: a.Closing(),
	}
	r.leaderless.Store(int64(s.Clock.Mono()) + 1)
	return r
}

// SetTransport must be called once, before Raft starts.
func (r *Role) SetTransport(trans *transport.Group) { r.trans = trans }

// SetRaft must be called once, before the replica takes requests.
func (r *Role) SetRaft(started *raft.Raft) { r.raft = started }

// Raft returns the replica's Raft instance. Never wait for its futures (docs/design/replication.md).
func (r *Role) Raft() *raft.Raft { return r.raft }

// Transport returns the replica's connection to the other members.
func (r *Role) Transport() *transport.Group { return r.trans }

// ServerID returns the replica's name in Raft.
func (r *Role) ServerID() raft.ServerID { return r.self }

// Unsettled reports whether something has changed that Raft has not announced: the replica is muted
// or no longer, the members are new, or an observation was lost.
func (r *Role) Unsettled() bool {
	term, leads := r.Leading()
	leads = leads && !r.health.Muted()
	t, told := r.leadership.Load(), r.leader.Load()
	_, leader := r.raft.LeaderWithID()
	return leads != (t != nil) || t != nil && t.Term != term ||
		told == nil || told.Term != term || (told.Node == "") != (leader == "") ||
		r.toldMembers.Load() != r.applied.Current().Configuration
}
