package transport

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
)

// A probe shows that the logs of two processes match. A leader cannot tell when another process takes
// its follower's place, such as a copy of that node, so the follower remembers who has probed it.

// errNeedsProbe says that a follower has refused a request because it lacked a probe.
var errNeedsProbe = errors.New("the replica has not compared its log with this leader's")

// leaderProcess identifies the process that sends a leader's requests.
type leaderProcess struct {
	term, replica uint64
	run           uint64 // of its node's generation; 0 for a node that does not say
}

// sender is the leader that a follower has heard last.
type sender struct {
	mu      sync.Mutex
	process leaderProcess
	heard   time.Time
	probed  bool
}

// admit decides whether a request may continue to the probe's check, or to Raft if it has none.
//
// A leadership ends with its process, so a second process with the same term and replica id is a
// copy. It is refused until the first has been silent for timeout. Their requests would otherwise
// interleave, and Raft would take the entries of one for duplicates of the other's.
func (s *sender) admit(p leaderProcess, args *raft.AppendEntriesRequest, hasProbe bool, timeout time.Duration) (peerv1.Refusal, string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case p.run == 0, p.term < s.process.term: // a peer without generations, or a deposed leader that Raft rejects
		return peerv1.Refusal_REFUSAL_NONE, ""
	case p == s.process:
	case p.term == s.process.term && p.replica == s.process.replica && time.Since(s.heard) < timeout:
		return peerv1.Refusal_REFUSAL_FAILED, "another process with the same node id leads this term"
	default:
		s.process, s.probed = p, false
	}
	s.heard = time.Now()
	if !s.probed && !hasProbe && !isHeartbeat(args) {
		return peerv1.Refusal_REFUSAL_NEEDS_PROBE, ""
	}
	return peerv1.Refusal_REFUSAL_NONE, ""
}

// noteProbed records that a probe of p has found no conflict.
func (s *sender) noteProbed(p leaderProcess) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.probed = s.probed || p == s.process
}

// awaitsProbe reports whether the leader that runs as run has yet to probe this replica.
func (s *sender) awaitsProbe(run uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return run != 0 && run == s.process.run && !s.probed
}
