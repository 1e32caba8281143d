package raftstore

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

// electionTime is how long an election takes at most if all disks are like this node's. Disks that
// are slower than the stall timeout get no further allowance.
func (s *Store) electionTime() time.Duration {
	return electionSyncs * min(s.log.SyncTime(), s.opts.DiskStallTimeout)
}

// SyncTime returns how long a sync of the Raft log currently takes.
func (s *Store) SyncTime() time.Duration { return s.log.SyncTime() }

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
func (g *Group) electionTimeout() time.Duration { return g.raft.ReloadableConfig().ElectionTimeout }

// adjustElectionTimeout is called by Store.tick. Raft uses the result from its next
// election on.
func (g *Group) adjustElectionTimeout(now time.Time) {
	s, config := g.store, g.raft.ReloadableConfig()
	g.lateVotes.note(g.trans.TakeVoteTime(), config.ElectionTimeout, now)
	if _, known := g.Leader(); known || now.After(g.lateVotes.until) {
		g.lateVotes = lateVotes{}
	}
	needed := max(s.electionTime(), min(g.lateVotes.timeout, electionSyncs*s.opts.DiskStallTimeout))
	timers := s.election.Timing().Timers(g.raft.State() == raft.Leader, needed.Round(tickEvery))
	if timers == g.timers {
		return
	}
	g.timers = timers
	if err := timers.Apply(g.raft); err != nil {
		s.opts.Logger.Error("could not change the election timeout", "shard", g.shard, "timeout", timers.Election, "err", err)
	}
}

// SetElectionTimeout replaces Options.ElectionTimeout. See package electiontimer for the transition.
func (s *Store) SetElectionTimeout(timeout time.Duration) { s.election.Set(timeout) }
