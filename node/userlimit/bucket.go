package userlimit

import (
	"sync/atomic"
	"time"
)

// burst is how much unused time a bucket saves up.
const burst = time.Second

// bucket is a token bucket that can go into debt (UL2), which those of golang.org/x/time/rate cannot do
// beyond their burst. Its whole state is one point in time, so it needs no lock. A nil bucket is unlimited.
type bucket struct {
	perSecond uint64
	emptyAt   atomic.Int64 // when the balance is zero: before that there is debt, and after it credit
}

// newBucket returns a full bucket, or nil if the rate is 0.
func newBucket(perSecond uint64, now time.Duration) *bucket {
	if perSecond == 0 {
		return nil
	}
	b := &bucket{perSecond: perSecond}
	b.emptyAt.Store(int64(now - burst))
	return b
}

// debt returns how long it takes until the balance is zero. It is negative while there is credit.
func (b *bucket) debt(now time.Duration) time.Duration {
	if b == nil {
		return -burst
	}
	return time.Duration(b.emptyAt.Load()) - now
}

// take removes tokens and returns the resulting debt, of which it forgives what exceeds most.
func (b *bucket) take(tokens int, now, most time.Duration) time.Duration {
	if b == nil {
		return -burst
	}
	cost := time.Duration(float64(tokens) * float64(time.Second) / float64(b.perSecond))
	for {
		was := b.emptyAt.Load()
		debt := min(max(time.Duration(was)-now, -burst)+cost, most)
		if b.emptyAt.CompareAndSwap(was, int64(now+debt)) {
			return debt
		}
	}
}
