package role

import (
	"time"

	"github.com/hashicorp/raft"
)

// Raft has two timeouts for elections. The heartbeat timeout is how long a follower waits for its
// leader. It is the setting, so slow disks do not delay the detection of a failure. The election
// timeout is how long a candidate waits for votes, and a leader for a transfer. It grows with the
// time that votes take, or no election could succeed on slow disks.

// electionSyncs is the length of an election in syncs. The candidate and then the voter each store
// a term and a vote, and each of the four may first wait for a sync that is in progress.
const electionSyncs = 8

// timeoutStep is the unit to which a stretched election timeout is rounded, so that it rarely changes.
const timeoutStep = 100 * time.Millisecond

// ElectionTime is how long an election takes at most if all disks are like this node's. Disks that
// are slower than the stall timeout get no further allowance.
func (s *Shared) ElectionTime() time.Duration {
	return electionSyncs * min(s.Engine.Log().SyncTime(), s.DiskStallTimeout)
}

// lateVotes stretches the election timeout of a replica whose voters are slower than it is.
type lateVotes struct {
	timeout time.Duration
	until   time.Time
}

// note takes the time that a vote took under the current timeout. A single vote that met a freeze
// says little about the next one, so the timeout grows at most fourfold.
func (l *lateVotes) note(took, current time.Duration, now time.Time) {
	if took > current/2 {
		l.timeout = min(2*took, 4*current)
		l.until = now.Add(8 * l.timeout) // at least four elections
	}
}

// electionTimeout is the one that Raft uses now.
func (r *Role) electionTimeout() time.Duration { return r.raft.ReloadableConfig().ElectionTimeout }

// AdjustElectionTimeout must be called periodically. Raft uses the result from its next
// election on.
func (r *Role) AdjustElectionTimeout(now time.Time) {
	s, config := r.shared, r.raft.ReloadableConfig()
	r.lateVotes.note(r.trans.TakeVoteTime(), config.ElectionTimeout, now)
	if _, known := r.Leader(); known || now.After(r.lateVotes.until) {
		r.lateVotes = lateVotes{}
	}
	needed := max(s.ElectionTime(), min(r.lateVotes.timeout, electionSyncs*s.DiskStallTimeout))
	timers := s.Election.Timing().Timers(r.raft.State() == raft.Leader, needed.Round(timeoutStep))
	if timers == r.timers {
		return
	}
	r.timers = timers
	if err := timers.Apply(r.raft); err != nil {
		s.Logger.Error("could not change the election timeout", "shard", r.shard, "timeout", timers.Election, "err", err)
	}
}
