package holds

import "time"

// allowedDebt lets holds that arrive together share one delay.
const allowedDebt = 50 * time.Millisecond

// Recovery returns how long a user's budget needs to recover from a delay of writes.
func Recovery(delay time.Duration) time.Duration { return 3 * delay }

// budget is what the holds of one user, or of all readers, take from a node (RG4).
type budget struct {
	ranges   int // of its holds
	delaying int // how many of them have made a write wait

	since     time.Time // when delaying became positive
	paidAt    time.Time // for the delays before that
	exhausted bool
}

func (b *budget) beginDelay(now time.Time) {
	if b.delaying == 0 {
		b.since = now
	}
	b.delaying++
}

func (b *budget) endDelay(now time.Time) {
	if b.delaying == 1 {
		b.paidAt = now.Add(b.debt(now))
	}
	b.delaying--
}

func (b *budget) debt(now time.Time) time.Duration {
	if b.delaying == 0 {
		return max(b.paidAt.Sub(now), 0)
	}
	return max(b.paidAt.Sub(b.since), 0) + Recovery(now.Sub(b.since))
}

// wait returns how long a new hold has to wait. An exhausted budget must recover completely, or new
// holds would keep overtaking those that were refused.
func (b *budget) wait(now time.Time) time.Duration {
	debt := b.debt(now)
	b.exhausted = debt > allowedDebt || b.exhausted && debt > 0
	if !b.exhausted {
		return 0
	}
	return debt
}
