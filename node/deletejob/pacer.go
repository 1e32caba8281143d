package deletejob

import (
	"context"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/bulk"
	"github.com/ringfort/ringfort/internal/clock"
)

const (
	// While they yield, all jobs together work on a node for this share of the time. It is small because
	// followers and compactions repeat the work, and capped because a shard applies one entry at a time.
	sharePerProcessor = 0.05
	maxShare          = 0.3
	// maxRest ensures progress after batches that have mostly waited, for an election or a lock.
	maxRest = 5 * time.Second

	// busyAbove is the activity that probes and operators do not reach, about 25 quick requests per second.
	busyAbove = 0.1
)

// pacer makes the jobs on one node yield to its clients. Unlike a bulk.Pacer, it sees only this node's part
// of the work, and must allow for the parts of the others.
type pacer struct {
	share   float64
	clients *bulk.Activity

	mu        sync.Mutex
	restUntil time.Time
}

func newPacer(processors int, clients *bulk.Activity) *pacer {
	return &pacer{share: min(sharePerProcessor*float64(processors), maxShare), clients: clients}
}

func (p *pacer) busy() bool { return p.clients.Busy(time.Now()) > busyAbove }

// wait reports whether the rest is over before the deadline.
func (p *pacer) wait(ctx context.Context, deadline time.Time) bool {
	p.mu.Lock()
	rest, left := time.Until(p.restUntil), time.Until(deadline)
	p.mu.Unlock()
	return clock.Sleep(ctx, min(rest, left)) == nil && rest <= left
}

// charge prolongs the rest for work that has just ended.
func (p *pacer) charge(work time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	rest := max(time.Until(p.restUntil), 0) + time.Duration(float64(work)/p.share) - work
	p.restUntil = time.Now().Add(min(rest, maxRest))
}
