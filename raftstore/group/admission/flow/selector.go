package flow

import (
	"math"
	"time"

	"github.com/ringfort/ringfort/shardmap"
)

const (
	// A follower is slow below slowPart of what the shard could write without it, and has recovered
	// above recoveredPart. The gap lets a healthy follower finish catching up.
	slowPart, recoveredPart = 1.0 / 3, 1.0 / 2
	// exemptAfter is how long either must last.
	exemptAfter = 10 * time.Second
	// The estimate of what the shard could write follows its rate up quickly and down slowly.
	riseWindow, fallWindow = time.Second, 10 * time.Second
	// While a follower holds the shard back, that cannot be measured. The estimate then doubles in
	// this time, until the follower is exempted and it is measured again. An estimate that is the
	// limit of another node, and not just the demand, is trusted for longer.
	probeDoubling, confirmedDoubling = 5 * time.Minute, time.Hour
)

// Limit is a rate and the node that asks for it.
type Limit struct {
	Rate float64
	Node shardmap.NodeID
}

// Follower is a follower that answers its leader.
type Follower struct {
	Limit
	// Spare says that the shard can commit without it.
	Spare bool
}

// Load is a sample of a leader's writes.
type Load struct {
	At time.Duration
	// Rate is what it has recently written. Delayed says that writes have waited for the limit.
	Rate    float64
	Delayed bool
}

// Selector picks the limit of a leadership. It is not safe for concurrent use. The zero value is
// ready for use.
type Selector struct {
	at        time.Duration
	possible  float64 // what the shard could write without its slowest spare follower
	confirmed bool    // another node limited the shard when that was measured
	bound     bool    // that follower has set the current limit
	exempt    shardmap.NodeID
	evidence  time.Duration // for exempting it, or for ending the exemption
}

// Exempt returns the follower whose budget is ignored, if any.
func (s *Selector) Exempt() shardmap.NodeID { return s.exempt }

// Select returns the limit, given the budgets of the leader's own replica and of its followers.
func (s *Selector) Select(load Load, own Limit, followers []Follower) Limit {
	step := min(load.At-s.at, time.Second)
	s.at = load.At
	slowest, limit := s.slowestSpare(followers), own
	for _, f := range followers {
		if f.Node != slowest.Node && f.Rate < limit.Rate {
			limit = f.Limit
		}
	}
	s.estimate(load, slowest.Rate, step)
	s.possible = min(s.possible, limit.Rate)
	s.review(slowest, step)
	// Not even before its exemption may the follower cost more than it could ever after.
	slowest.Rate = max(slowest.Rate, s.possible*slowPart)
	if s.bound = s.exempt == "" && slowest.Rate < limit.Rate; s.bound {
		return slowest
	}
	return limit
}

// slowestSpare is the one follower that is or may become exempt. Its rate is Unlimited if there is none.
func (s *Selector) slowestSpare(followers []Follower) Limit {
	slowest := Limit{Rate: Unlimited}
	for _, f := range followers {
		if f.Spare && f.Rate < slowest.Rate && (s.exempt == "" || s.exempt == f.Node) {
			slowest = f.Limit
		}
	}
	return slowest
}

// estimate updates what the shard could write.
func (s *Selector) estimate(load Load, slowest float64, step time.Duration) {
	switch {
	case !s.bound || slowest == Unlimited || !load.Delayed:
		window := fallWindow
		if load.Rate > s.possible {
			window = riseWindow
		}
		s.possible, s.confirmed = approach(s.possible, load.Rate, step, window), load.Delayed
	case s.confirmed:
		s.possible *= math.Exp2(step.Seconds() / confirmedDoubling.Seconds())
	case s.possible < slowest/2: // the shard was held back before it showed what it can do
		s.possible = slowest/slowPart + slowest
	default:
		s.possible *= math.Exp2(step.Seconds() / probeDoubling.Seconds())
	}
}

// review begins or ends the exemption.
func (s *Selector) review(slowest Limit, step time.Duration) {
	changed, next := slowest.Rate < s.possible*slowPart, slowest.Node
	if s.exempt != "" {
		changed, next = slowest.Rate >= s.possible*recoveredPart, ""
	}
	if !changed {
		s.evidence = max(s.evidence-step, 0)
	} else if s.evidence += step; s.evidence >= exemptAfter {
		s.exempt, s.evidence = next, 0
	}
}
