package leadersearch

import (
	"time"

	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// attemptTimeout is how long a node may take before the others are asked whether it still leads.
	// It exceeds the time for which cache leases delay a write.
	attemptTimeout = 1500 * time.Millisecond
	// The first retries need no pause, because a refusal usually says where to go.
	quickRetries = 3
	// cutOffWait is how long a search lasts on a node that is cut off. Its links may just be returning.
	cutOffWait = 500 * time.Millisecond
)

var searchBackoff = backoff.Policy{First: 10 * time.Millisecond, Longest: 200 * time.Millisecond}

// Search is the state of one request's search. The zero value is ready to use.
type Search struct {
	// Skip is never chosen. A caller that tries its own node before each attempt names it here.
	Skip shardmap.NodeID
	// Tracker, if it is set, keeps the search away from voters that may be silent, or whose links are impaired.
	Tracker *Tracker
	// AvoidDoubt makes Run send only to the known leader if this node has a replica. That replica will hear
	// of an election, whereas a silent voter would leave a write in doubt.
	AvoidDoubt bool

	last    shardmap.NodeID // chosen for the previous attempt, which has failed
	turn    int             // position among the replicas
	retries int
	pauses  int           // since they were last reset
	paused  time.Duration // the sum of all pauses
	began   time.Time

	awaited shardmap.LeaderHint // the leader that was last unavailable
}

// Next returns the node for the next attempt, or "" if there is none. That is the known leader, unless
// it has just failed. Then the other voters take turns, because a node without a replica learns of an
// election only by asking. Next calls replicas only in that case.
func (s *Search) Next(leader shardmap.NodeID, replicas func() []shardmap.Replica) shardmap.NodeID {
	if leader == s.Skip || s.cutOff() && s.Tracker.opts.ImpairedLink(leader) { // A write would only end in doubt.
		leader = ""
	}
	if leader == "" || leader == s.last {
		all := replicas()
		for range all {
			r := all[s.turn%len(all)]
			s.turn++
			if r.Role == shardmap.Voter && r.Node != s.Skip && r.Node != leader && !s.avoids(r.Node) {
				s.last = r.Node
				return r.Node
			}
		}
	}
	s.last = leader
	return leader
}

// avoids leaves out impaired links only at first, because the other voters may not know the leader.
func (s *Search) avoids(node shardmap.NodeID) bool {
	if s.Tracker == nil {
		return false
	}
	_, pending := s.Tracker.unanswered(node)
	choosy := s.retries < quickRetries || s.cutOff()
	return pending || choosy && s.Tracker.opts.ImpairedLink(node)
}

func (s *Search) cutOff() bool { return s.Tracker != nil && s.Tracker.opts.CutOff() }

// futile reports whether the request should be refused now, so that its client can use another node.
func (s *Search) futile() bool { return s.paused >= cutOffWait && s.cutOff() }

// Timeout returns how long to wait for an attempt that starts now. It grows with the age of the search,
// so that a leader that is merely slow eventually gets enough time. A request that cannot be sent again
// gains nothing from a timeout, and should wait until its deadline.
func (s *Search) Timeout(now time.Time) time.Duration {
	if s.began.IsZero() {
		s.began = now
	}
	return max(attemptTimeout, now.Sub(s.began))
}

// Pause returns how long to wait after a failed attempt. The caller should stop waiting when it learns
// of a new leader.
func (s *Search) Pause() time.Duration {
	if s.retries++; s.retries > quickRetries {
		s.pauses++
	}
	pause := searchBackoff.Pause(s.pauses)
	s.paused += pause
	return pause
}

// Moved tells the search that the request now belongs to another shard, which the node that has just
// refused it may well lead.
func (s *Search) Moved() { s.last = "" }

// found tells the search that the last node answered as the leader, although the request must be
// retried. The retry goes to the known leader, because a follower could only delay it.
func (s *Search) found() { s.last = "" }

// unavailable tells the search that the last node cannot serve a shard now. If this node's replica follows
// that node, the retry goes to the known leader too. The node is then usually a new leader that is not ready
// yet, and another voter may be its silent predecessor. Otherwise the replica will soon hear of an election.
func (s *Search) unavailable(shard shardmap.ShardID) {
	followed, _ := s.Tracker.opts.Local(shard)
	if followed.Node != s.last {
		return
	}
	if followed != s.awaited { // The pauses have grown during the election, but a new leader is soon ready.
		s.awaited = followed
		s.pauses = 0
	}
	s.found()
}
