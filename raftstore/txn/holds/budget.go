package holds

import (
	"math"
	"time"
)

// This file limits the time in which holds delay a node's writes, and divides it among them (docs/design/snapshots.md).
// A delay is a debt, which passing time repays. Simultaneous delays count once, so any number
// of ranges can share a lane. Separate lanes keep a short hold from waiting for the debt of a long one.
//
// A lane is open until its debt exceeds its allowance. It is then exhausted, and refuses new holds until
// the debt is repaid completely.
//
// One busy range keeps its lane exhausted most of the time, so a rare hold on another range would wait for
// a debt that it has not caused. The spare lane takes that hold instead, as
// TestRG4_ABusyRangeDoesNotDelayRangesThatHaveRested demands.

// The lanes of a budget. The last one that delays a write pays for that time.
const (
	spareLane = iota // for ranges that have rested, while their own lane is closed
	shortLane
	mediumLane
	longLane
	laneCount
)

const (
	maxShortHold  = MaxHold / 16
	maxMediumHold = MaxHold / 4

	// recoveryFactor leaves three quarters of the time to the writers.
	recoveryFactor = 3
	// shortReadFactor leaves them seven eighths beside short reads, whose callers wait little even so.
	shortReadFactor = 7
)

// laneRules has the debt that closes each lane, and its part of the repayment. The small debts let holds
// that arrive together share one delay. The spare lane takes a burst of two seconds, over
// which the retries of simultaneous calls spread, and recovers slowly. These values are estimates. The
// allowances are part of the burst that RG4 permits, and the priorities only divide the repayment.
var laneRules = [laneCount]struct {
	allowedDebt time.Duration
	priority    float64
}{
	spareLane:  {2 * recoveryFactor * MaxHold, 1},
	shortLane:  {50 * time.Millisecond, 4},
	mediumLane: {50 * time.Millisecond, 4},
	longLane:   {50 * time.Millisecond, 4},
}

// Recovery returns how long a user's budget needs to recover from a delay of writes.
func Recovery(delay time.Duration) time.Duration { return recoveryFactor * delay }

// budget is what the holds of one user, or of all readers, take from a node (RG4).
type budget struct {
	weight    int // of its holds
	lanes     [laneCount]lane
	settledAt time.Time
}

type lane struct {
	delaying  int     // how many holds have made a write wait
	factor    float64 // how much longer than that the recovery takes
	debt      float64 // in nanoseconds
	exhausted bool
}

// share is the lane of a budget that a hold uses.
type share struct {
	budget *budget
	lane   int
	factor float64
}

func laneOf(usual Usual) int {
	switch {
	case usual.Length <= 0 || usual.Length > maxMediumHold:
		return longLane
	case usual.Length > maxShortHold:
		return mediumLane
	}
	return shortLane
}

// shareFor returns the lane of a new hold in its user's budget, or how long the hold has to wait.
func (b *budget) shareFor(usual Usual, now time.Time) (share, time.Duration) {
	b.settle(now)
	s := share{b, laneOf(usual), recoveryFactor}
	wait := b.wait(s.lane)
	if wait > 0 && usual.Rested {
		s.lane = spareLane
		wait = min(wait, b.wait(spareLane))
	}
	return s, wait
}

// readerShareFor is like shareFor for the budget of all readers, which allows no bursts.
func (b *budget) readerShareFor(usual Usual, now time.Time) (share, time.Duration) {
	s, wait := b.shareFor(Usual{Length: usual.Length}, now)
	if s.lane == shortLane {
		s.factor = shortReadFactor
	}
	return s, wait
}

func (s share) beginDelay(now time.Time) {
	s.budget.settle(now)
	l := &s.budget.lanes[s.lane]
	l.delaying++
	l.factor = s.factor
}

func (s share) endDelay(now time.Time) {
	s.budget.settle(now)
	s.budget.lanes[s.lane].delaying--
}

// settle brings the debts up to date. Repayment continues during a delay, which therefore costs that much more.
func (b *budget) settle(now time.Time) {
	elapsed := float64(now.Sub(b.settledAt))
	b.settledAt = now
	for i := laneCount - 1; i >= 0; i-- {
		if l := &b.lanes[i]; l.delaying > 0 {
			l.debt += (l.factor + 1) * elapsed
			break
		}
	}
	b.repay(elapsed)
}

// repay divides some time among the lanes that are in debt. An exhausted lane must recover completely,
// or new holds would keep overtaking those that were refused.
func (b *budget) repay(amount float64) {
	var unpaid [laneCount]bool
	priorities := 0.0
	left := amount
	for i, l := range b.lanes {
		unpaid[i] = b.timeToRepay(i) > amount
		if unpaid[i] {
			priorities += laneRules[i].priority
		} else {
			left -= l.debt
		}
	}
	for i := range b.lanes {
		l := &b.lanes[i]
		if unpaid[i] {
			l.debt = max(l.debt-left*laneRules[i].priority/priorities, 0)
			l.exhausted = l.exhausted || l.debt > float64(laneRules[i].allowedDebt)
		} else {
			l.debt, l.exhausted = 0, false
		}
	}
}

// timeToRepay returns when a lane's debt will be repaid if no further write waits.
func (b *budget) timeToRepay(lane int) (total float64) {
	for i, other := range b.lanes {
		total += min(other.debt, b.lanes[lane].debt*laneRules[i].priority/laneRules[lane].priority)
	}
	return total
}

func (b *budget) wait(lane int) time.Duration {
	if !b.lanes[lane].exhausted {
		return 0
	}
	return time.Duration(math.Ceil(b.timeToRepay(lane)))
}

func (b *budget) isPaid(now time.Time) bool {
	b.settle(now)
	for _, l := range b.lanes {
		if l.debt > 0 {
			return false
		}
	}
	return true
}
