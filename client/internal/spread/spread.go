package spread

import (
	"cmp"
	"sync/atomic"
	"time"
)

const (
	// busyFor is how long a node counts as busy after its latest frame.
	busyFor = 2 * time.Second
	// rateFor is how long its rate counts. After that, a follower is tried again, and reports a new rate.
	rateFor = 10 * time.Second
	// meanFor is how long a response time counts without a new sample. It outlasts SkipFor.
	meanFor = 10 * time.Second
	// SkipFor is how long a slow follower is left out.
	SkipFor = 5 * time.Second

	// slowFactor is the multiple of the leader's response time from which a follower is slow.
	slowFactor = 3
	// longStall is the response time from which a single slow answer makes a follower slow.
	longStall = 100 * time.Millisecond
	// outlierFactor bounds one sample as a multiple of the mean, so that it takes four slow answers in a
	// row to make a follower slow.
	outlierFactor = 4
	// meanWeight is the inverse of the weight that a new sample has in the mean.
	meanWeight = 8
)

// Node is what a client knows about the load of one node. The zero value is a node that is not busy. It is
// safe for concurrent use. Times are readings of one monotonic clock.
type Node struct {
	reportedAt   atomic.Int64
	rate         atomic.Uint32
	busy         atomic.Bool
	responseTime atomic.Int64 // a running mean; 0 until there is a sample
	sampledAt    atomic.Int64
	skippedUntil atomic.Int64
}

// Report records what a frame of the node says.
func (n *Node) Report(now time.Duration, rate uint32, busy bool) {
	n.rate.Store(rate)
	n.busy.Store(busy)
	n.reportedAt.Store(int64(now))
}

func (n *Node) reportAge(now time.Duration) time.Duration {
	return now - time.Duration(n.reportedAt.Load())
}

// Busy reports whether the node wants its gets to be spread.
func (n *Node) Busy(now time.Duration) bool { return n.busy.Load() && n.reportAge(now) < busyFor }

// CanRelieve reports whether a follower on this node is a candidate for the gets of a busy leader.
func (n *Node) CanRelieve(leader *Node, now time.Duration) bool {
	if int64(now) < n.skippedUntil.Load() {
		return false
	}
	return n.reportAge(now) >= rateFor || n.rate.Load() < leader.rate.Load()/2
}

// Answered records the response time of a get that was placed by Choose.
func (n *Node) Answered(leader *Node, took, now time.Duration) {
	// Concurrent gets wait for the same events, so one short stall would count as many slow answers.
	if int64(now-took) >= n.sampledAt.Load() {
		n.sample(leader, took, now)
	}
	n.skipIfStalled(leader, took, now)
}

// Refused records that a follower has not served a get. It counts like a very slow answer.
func (n *Node) Refused(leader *Node, took, now time.Duration) {
	if mean := n.meanBeside(leader, now); mean != 0 {
		n.sample(leader, outlierFactor*mean, now)
	}
	n.skipIfStalled(leader, took, now)
}

func (n *Node) sample(leader *Node, took, now time.Duration) {
	mean := n.meanBeside(leader, now)
	if mean != 0 {
		took = mean + (min(took, outlierFactor*mean)-mean)/meanWeight
	}
	if n.isSlow(leader, took, now) {
		n.skippedUntil.Store(int64(now + SkipFor))
		took = (slowFactor - 1) * leader.mean(now) // two more slow answers will leave it out again
	}
	n.responseTime.Store(max(int64(took), 1)) // concurrent callers may lose a sample, which does no harm
	n.sampledAt.Store(int64(now))
}

func (n *Node) skipIfStalled(leader *Node, took, now time.Duration) {
	if took > longStall && n.isSlow(leader, took, now) {
		n.skippedUntil.Store(int64(now + SkipFor))
	}
}

func (n *Node) isSlow(leader *Node, took, now time.Duration) bool {
	usual := leader.mean(now)
	return n != leader && usual != 0 && took > slowFactor*usual
}

// mean returns the node's response time, or 0 if there is no recent sample.
func (n *Node) mean(now time.Duration) time.Duration {
	if now-time.Duration(n.sampledAt.Load()) >= meanFor {
		return 0
	}
	return time.Duration(n.responseTime.Load())
}

// meanBeside is mean, but assumes the leader's response time if the node has none.
func (n *Node) meanBeside(leader *Node, now time.Duration) time.Duration {
	return cmp.Or(n.mean(now), leader.mean(now))
}

// Choose returns the position of the follower that should serve a get, or -1 for the leader. draw is
// uniform in [0, 1).
func Choose(leader *Node, followers []*Node, draw float64, now time.Duration) int {
	if leader.mean(now) == 0 { // there is nothing to compare the followers with yet
		return -1
	}
	weight := func(n *Node) float64 { return 1 / float64(n.meanBeside(leader, now)) }
	total := weight(leader)
	for _, f := range followers {
		total += weight(f)
	}
	left := draw * total
	for i, f := range followers {
		left -= weight(f)
		if left < 0 {
			return i
		}
	}
	return -1
}
