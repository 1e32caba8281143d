package readsnapshots

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
)

// This file lets the readers of snapshots finish before the node stops (RG10).

const (
	// firstPageWait is how long a stop waits for the second page of a listing. Most have none.
	firstPageWait = time.Second
	// nextReadWait is how long it waits for the next read of any other snapshot.
	nextReadWait = 5 * time.Second
	drainPoll    = 20 * time.Millisecond
)

// Drain refuses new snapshots from now on, and waits until none is in use or ctx ends. It returns how many
// are still in use.
func (t *Table) Drain(ctx context.Context) int {
	t.mu.Lock()
	t.stopping = true
	t.mu.Unlock()
	for {
		n := t.countInUse()
		if n == 0 || clock.Sleep(ctx, drainPoll) != nil {
			return n
		}
	}
}

func (t *Table) countInUse() (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	for _, e := range t.entries {
		if e.inUse(now) {
			n++
		}
	}
	return n
}

func (e *entry) inUse(now time.Time) bool {
	switch {
	case e.views > 0:
		return true
	case e.finished:
		return false
	case e.reread || e.idle > MaxIdle:
		return now.Sub(e.used) < nextReadWait
	}
	return now.Sub(e.used) < firstPageWait
}
