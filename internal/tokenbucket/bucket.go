package tokenbucket

import (
	"math"
	"sync/atomic"
	"time"
)

// AnyDebt makes Take forgive nothing.
const AnyDebt = time.Duration(math.MaxInt64)

// unlimitedCredit is what a nil bucket always has.
const unlimitedCredit = time.Second

// Bucket is safe for concurrent use. Its whole state is one point in time, so it needs no lock. A nil
// Bucket has no limit.
type Bucket struct {
	perSecond float64
	maxCredit time.Duration
	emptyAt   atomic.Int64 // when the balance is zero: before that there is debt, and after it credit
}

// New returns a full bucket that saves up at most burst tokens, or nil if the rate is 0.
func New(perSecond, burst float64, now time.Duration) *Bucket {
	if perSecond == 0 {
		return nil
	}
	b := &Bucket{perSecond: perSecond}
	b.maxCredit = b.timeFor(burst)
	b.emptyAt.Store(int64(now - b.maxCredit))
	return b
}

// WithRate returns a bucket that replaces b, and has as many tokens. It is full if b is nil.
func (b *Bucket) WithRate(perSecond, burst float64, now time.Duration) *Bucket {
	next := New(perSecond, burst, now)
	if b != nil && next != nil {
		owed := b.Debt(now).Seconds() * b.perSecond
		next.emptyAt.Store(int64(now + next.timeFor(owed)))
	}
	return next
}

// Rate returns the tokens per second, or 0 if there is no limit.
func (b *Bucket) Rate() float64 {
	if b == nil {
		return 0
	}
	return b.perSecond
}

// Debt returns how long it takes until the balance is zero. It is negative while there is credit.
func (b *Bucket) Debt(now time.Duration) time.Duration {
	if b == nil {
		return -unlimitedCredit
	}
	return max(time.Duration(b.emptyAt.Load())-now, -b.maxCredit)
}

// Delay returns how long it takes until so many tokens have been earned, counting the balance.
func (b *Bucket) Delay(tokens float64, now time.Duration) time.Duration {
	if b == nil {
		return 0
	}
	return max(b.Debt(now)+b.timeFor(tokens), 0)
}

// Take removes tokens and returns the resulting debt, of which it forgives what exceeds maxDebt.
func (b *Bucket) Take(tokens float64, now, maxDebt time.Duration) time.Duration {
	if b == nil {
		return -unlimitedCredit
	}
	cost := b.timeFor(tokens)
	for {
		was := b.emptyAt.Load()
		debt := min(max(time.Duration(was)-now, -b.maxCredit)+cost, maxDebt)
		if b.emptyAt.CompareAndSwap(was, int64(now+debt)) {
			return debt
		}
	}
}

func (b *Bucket) timeFor(tokens float64) time.Duration {
	return time.Duration(tokens * float64(time.Second) / b.perSecond)
}
