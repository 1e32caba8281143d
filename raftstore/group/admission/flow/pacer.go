package flow

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/internal/tokenbucket"
)

const (
	// slice is how much of its rate a leader may propose at once.
	slice = 100 * time.Millisecond
	// maxUrgentDebt bounds how long writes that cannot wait hold up the others.
	maxUrgentDebt = time.Second
)

// Pacer spaces out the proposals of one leadership. Without a limit, each method costs one atomic load.
// It is safe for concurrent use, and the zero value has no limit.
type Pacer struct {
	limit atomic.Pointer[Limit]

	mu      sync.Mutex
	allowed *tokenbucket.Bucket
	at      time.Duration // the latest time that it was told
	urgent  float64       // bytes that are charged with the next entry that waited its turn
}

// Limit returns the current limit, if there is one.
func (p *Pacer) Limit() (Limit, bool) {
	if l := p.limit.Load(); l != nil {
		return *l, true
	}
	return Limit{Rate: Unlimited}, false
}

// Set changes the limit.
func (p *Pacer) Set(now time.Duration, l Limit) {
	if l.Rate == Unlimited && p.limit.Load() == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.Rate == Unlimited {
		p.allowed, p.urgent = nil, 0
		p.limit.Store(nil)
		return
	}
	p.at = max(p.at, now)
	p.allowed = p.allowed.WithRate(l.Rate, l.Rate*slice.Seconds(), p.at)
	p.limit.Store(new(l))
}

// Delay is how long a write must wait if so many bytes are queued before it.
func (p *Pacer) Delay(now time.Duration, ahead int) time.Duration {
	if p.limit.Load() == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.at = max(p.at, now)
	return p.allowed.Delay(float64(ahead), p.at)
}

// EntryBytes is the size at which merging writes into one entry stops, at most the given one.
func (p *Pacer) EntryBytes(most int) int {
	l, _ := p.Limit()
	return int(min(l.Rate*slice.Seconds(), float64(most)))
}

// Charge accounts for a proposed entry. Urgent writes, which went ahead despite a delay, use up the
// rate too, but cannot take all of it.
func (p *Pacer) Charge(bytes int, urgent bool) {
	if p.limit.Load() == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if urgent {
		p.urgent += float64(bytes)
		return
	}
	urgentBytes := min(p.urgent, p.allowed.Rate()*maxUrgentDebt.Seconds())
	p.allowed.Take(float64(bytes)+urgentBytes, p.at, tokenbucket.AnyDebt)
	p.urgent = 0
}
