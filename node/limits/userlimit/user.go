package userlimit

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	adminv1 "github.com/ringfort/ringfort/api/admin/v1"
	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/internal/tokenbucket"
)

const (
	// maxDebt bounds how long a user can be refused for what it has used before.
	maxDebt = time.Hour

	// promptRefusals is how many requests of a user are refused per second without a delay.
	promptRefusals = 50
	// maxRefusalDelay is below the burst, so that a delayed client loses none of its rate.
	maxRefusalDelay = burst / 2

	// Requests that cannot be refused are delayed above exemptFactor times the rate limit, which covers
	// MULTI and EXEC around every command, but never below minExemptRate.
	exemptFactor  = 2
	minExemptRate = 100
	// maxExemptDelay is small beside the shortest TTL of an ephemeral key.
	maxExemptDelay = 100 * time.Millisecond

	// maxStreamDelay is well below the time after which clients give up on a silent scan or watch.
	maxStreamDelay = 2 * time.Second
	// maxStreamDebt is the debt up to which a stream that has waited may send. It is above zero, or requests
	// that use all of the bandwidth would starve the user's streams.
	maxStreamDebt = burst / 4
	// maxWaitingScans is how many of the node's 64 scan slots a user may hold while it waits for bandwidth.
	maxWaitingScans = 16

	// The node cannot know when a connection, a watch or memory will be free. These are its suggestions.
	slotRetry   = time.Second
	memoryRetry = 100 * time.Millisecond
)

// User is what one user uses of this node. It is safe for concurrent use. A nil User, which stands for
// another node, counts nothing and refuses nothing (UL1).
type User struct {
	registry *Registry
	name     string
	limits   atomic.Pointer[limits]
	memory   *clientmem.Pool

	watches         atomic.Int64
	requests, bytes atomic.Uint64
	refused         [numLimits]atomic.Uint64

	waitingScans atomic.Int64
	pacing       sync.Mutex // makes streams that wake together see each other's charges

	// Registry.mu guards these.
	conns              map[*Conn]struct{}
	sampled, perSecond activity
}

// limits are the limits in force, with their buckets. The zero value has none.
type limits struct {
	*adminv1.UserLimits
	requests, bytes                *tokenbucket.Bucket
	exempt, refusals, refusedConns *tokenbucket.Bucket // their debt is a delay
	flood                          *tokenbucket.Bucket // counts refused messages
	renewals                       allowances
}

// burst is how much unused time a bucket saves up.
const burst = time.Second

// newBucket returns a full bucket, which can go into debt (UL2), or nil if the rate is 0.
func newBucket(perSecond uint64, now time.Duration) *tokenbucket.Bucket {
	return tokenbucket.New(float64(perSecond), float64(perSecond)*burst.Seconds(), now)
}

// setLimits starts with full buckets, so that raising a limit helps at once.
func (u *User) setLimits(to *adminv1.UserLimits) {
	l, now := &limits{UserLimits: to}, u.registry.opts.Now()
	if to != nil {
		l.requests, l.bytes = newBucket(to.MaxRate, now), newBucket(to.MaxBandwidth, now)
		l.refusals, l.refusedConns = newBucket(promptRefusals, now), newBucket(reconnectRate, now)
		l.flood = newBucket(floodRate, now)
		l.renewals = newAllowances(to.MaxRate, now)
	}
	if l.requests != nil {
		l.exempt = newBucket(max(exemptFactor*to.GetMaxRate(), minExemptRate), now)
	}
	u.limits.Store(l)
	u.memory.SetLimit(int64(to.GetMaxMemory()))
}

// Cost is what a request takes of the two rate limits.
type Cost struct {
	Requests, Bytes int
	Renewal         Renewal
}

// Admit charges a request, or refuses it.
func (u *User) Admit(c Cost) *Refusal {
	_, refusal := u.AdmitBatch(1, func(int) Cost { return c })
	return refusal
}

// AdmitBatch charges as many of n requests as the user has credit for, in order. It returns their
// number, and the refusal of the others if there are any. A refusal ends before a renewal that can be
// admitted, so a caller with renewals must continue after Refusal.Requests.
func (u *User) AdmitBatch(n int, cost func(i int) Cost) (admitted int, refusal *Refusal) {
	if u == nil {
		return n, nil
	}
	l, total := u.limits.Load(), Cost{}
	now := u.now(l)
	for ; admitted < n; admitted++ {
		c := cost(admitted)
		which, debt := l.largestDebt(now)
		switch {
		case debt < 0:
			l.take(c, now)
		case l.renewals.cover(c, now):
			l.renewals.take(c, now)
		default:
			refused := 1
			for admitted+refused < n && !l.renewals.cover(cost(admitted+refused), now) {
				refused++
			}
			refusal = u.refuse(l, which, refused, debt, l.refusals.Take(float64(refused), now, maxRefusalDelay))
			refusal.Requests = refused
			l.flood.Take(1, now, burst)
			u.count(total)
			return admitted, refusal
		}
		total.Requests, total.Bytes = total.Requests+c.Requests, total.Bytes+c.Bytes
	}
	u.count(total)
	return n, nil
}

// Charge adds to the cost of a request that has been admitted, for example the size of its response.
func (u *User) Charge(c Cost) {
	if u != nil && c != (Cost{}) {
		l := u.limits.Load()
		l.take(c, u.now(l))
		u.count(c)
	}
}

// now spares a user without limits the clock.
func (u *User) now(l *limits) time.Duration {
	if l.UserLimits == nil {
		return 0
	}
	return u.registry.opts.Now()
}

func (u *User) count(c Cost) {
	u.requests.Add(uint64(c.Requests))
	u.bytes.Add(uint64(c.Bytes))
}

func (l *limits) take(c Cost, now time.Duration) {
	l.requests.Take(float64(c.Requests), now, maxDebt)
	l.bytes.Take(float64(c.Bytes), now, maxDebt)
}

func (l *limits) largestDebt(now time.Duration) (limit, time.Duration) {
	requests, bytes := l.requests.Debt(now), l.bytes.Debt(now)
	if bytes > requests {
		return bandwidth, bytes
	}
	return rate, requests
}

// Exempt takes the place of Admit for a request that must not be refused (UL3). It waits briefly if the
// user floods the node with such requests.
func (u *User) Exempt(ctx context.Context) { u.Wait(ctx, u.ExemptDelay(Cost{})) }

// ExemptDelay is Exempt for a caller that waits by itself. What the request reads appears in the usage and
// adds to the delay, but causes no debt, which would refuse the requests that it prepares.
func (u *User) ExemptDelay(reads Cost) time.Duration {
	if u == nil {
		return 0
	}
	u.count(reads)
	l := u.limits.Load()
	return max(l.exempt.Take(float64(max(reads.Requests, 1)), u.now(l), maxExemptDelay), 0)
}

// Denied notes a request that was rejected for another reason than a limit, and returns a delay like that
// of a refusal. Otherwise disabling a user who floods the node would make the flood more expensive.
func (u *User) Denied() time.Duration {
	if u == nil {
		return 0
	}
	l := u.limits.Load()
	return max(l.refusals.Take(1, u.now(l), maxRefusalDelay), 0)
}

// Wait lets a delay of this user pass.
func (u *User) Wait(ctx context.Context, delay time.Duration) {
	if delay > 0 {
		u.registry.pause(ctx, delay)
	}
}

// Pace waits until a scan or a watch may send more, and charges those bytes. It lets half of the burst build
// up first, so that the user's requests get their turn. If the wait would be long, it returns a refusal, and
// the client resumes later.
func (u *User) Pace(ctx context.Context, bytes int) error {
	if u == nil || bytes == 0 {
		return nil
	}
	for waited := time.Duration(0); ; {
		l := u.limits.Load()
		debt := l.bytes.Debt(u.now(l))
		wait := max(debt+burst/2, 0)
		if waited += wait; waited > maxStreamDelay {
			return u.refuse(l, bandwidth, 1, debt, 0)
		}
		if u.registry.sleep(ctx, wait); u.chargeStream(bytes) {
			return nil
		}
	}
}

// chargeStream fails if others have taken the credit that a stream waited for.
func (u *User) chargeStream(bytes int) bool {
	if l := u.limits.Load(); l.bytes != nil {
		u.pacing.Lock()
		defer u.pacing.Unlock()
		if l.bytes.Debt(u.now(l)) > maxStreamDebt {
			return false
		}
	}
	u.Charge(Cost{Bytes: bytes})
	return true
}

// PaceScan is Pace for a scan, which holds a slot that other users need while it waits.
func (u *User) PaceScan(ctx context.Context, bytes int) error {
	if u == nil || bytes == 0 {
		return nil
	}
	if l := u.limits.Load(); l.bytes != nil {
		defer u.waitingScans.Add(-1)
		if u.waitingScans.Add(1) > maxWaitingScans {
			return u.refuse(l, bandwidth, 1, slotRetry, 0)
		}
	}
	return u.Pace(ctx, bytes)
}

// AddWatch counts a watch until RemoveWatches, or refuses it.
func (u *User) AddWatch() error {
	if u == nil {
		return nil
	}
	l := u.limits.Load()
	if open, most := u.watches.Add(1), int64(l.GetMaxWatches()); most != 0 && open > most {
		u.watches.Add(-1)
		return u.refuse(l, watches, 1, slotRetry, 0)
	}
	return nil
}

// RemoveWatches notes the end of n watches.
func (u *User) RemoveWatches(n int) {
	if u != nil {
		u.watches.Add(-int64(n))
	}
}

// Memory returns the user's share of the node's pool, or that pool itself for a nil User.
func (u *User) Memory(node *clientmem.Pool) *clientmem.Pool {
	if u == nil {
		return node
	}
	return u.memory
}

func (u *User) refuseMemory() error { return u.refuse(u.limits.Load(), memory, 1, memoryRetry, 0) }
