package diskhealth

import (
	"sync"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

const (
	// askEvery is the time between two questions to one peer.
	askEvery = 200 * time.Millisecond
	// validFor is how long a report counts. It spans several questions, since some may be lost.
	validFor = 2 * time.Second
)

// askFunc asks a node how long it waits for its disk. It must not block, and calls done once within
// the timeout.
type askFunc func(node shardmap.NodeID, timeout time.Duration, done func(delay time.Duration, err error))

// survey collects the reports of a node's peers. A peer that does not respond cannot take over, so it
// counts as stalled. One without a valid report counts neither as stalled nor as working.
type survey struct {
	self shardmap.NodeID
	ask  askFunc

	mu      sync.Mutex
	asked   time.Time
	reports map[shardmap.NodeID]report
}

type report struct {
	delay time.Duration
	asked time.Time
}

// newSurvey returns the survey of the node self, without any reports.
func newSurvey(self shardmap.NodeID, ask askFunc) *survey {
	return &survey{self: self, ask: ask, reports: make(map[shardmap.NodeID]report)}
}

// refresh forgets outdated reports and, unless it has just done so, asks the nodes for new ones.
// Call it before the methods that evaluate the reports.
func (s *survey) refresh(now time.Time, nodes func() []shardmap.NodeID) {
	if !s.due(now) {
		return
	}
	for _, node := range nodes() {
		if node == s.self {
			continue
		}
		s.ask(node, validFor/2, func(delay time.Duration, err error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if err == nil && now.After(s.reports[node].asked) {
				s.reports[node] = report{delay, now}
			}
		})
	}
}

func (s *survey) due(now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.asked) < askEvery {
		return false
	}
	s.asked = now
	for node, r := range s.reports {
		if now.Sub(r.asked) > validFor {
			delete(s.reports, node)
		}
	}
	return true
}

// irreplaceable reports whether a shard is known to have no better quorum without this node: the
// node is its only voter, or too many of the other voters wait at least slow for their disks.
func (s *survey) irreplaceable(shard shardmap.Record, slow time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	voters, others, stalled := 0, 0, 0
	for _, r := range shard.Replicas {
		if r.Role != shardmap.Voter {
			continue
		}
		voters++
		if r.Node == s.self {
			continue
		}
		others++
		if report, ok := s.reports[r.Node]; ok && report.delay >= slow {
			stalled++
		}
	}
	onlyVoter := voters == 1 && others == 0
	quorumStalled := stalled > 0 && others-stalled <= voters/2
	return onlyVoter || quorumStalled
}

// anyWorks reports whether some peer waits less than slow for its disk.
func (s *survey) anyWorks(slow time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.reports {
		if r.delay < slow {
			return true
		}
	}
	return false
}
