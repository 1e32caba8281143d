package txn

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
)

// This file pauses commits while a backup takes its cut. The cut itself checks TX6; the pause only lets
// that check succeed under load.

// drainPoll is how often a pause looks whether the commits before it have ended.
const drainPoll = time.Millisecond

// gate admits commits unless they are paused.
type gate struct {
	mu      sync.Mutex
	inside  int
	pauses  map[[16]byte]*time.Timer
	resumed chan struct{} // closed when the last pause ends; nil while there is none
}

// PauseCommits holds back this node's commits until ResumeCommits is called with the same id, or for
// limit. It returns when every transaction that has committed here is applied in all its shards.
func (c *Coordinator) PauseCommits(ctx context.Context, id [16]byte, limit time.Duration) error {
	c.commits.pause(id, limit)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	resolving := func(t *locks.Table) bool { return t.Leads() && t.Resolving() }
	for !c.commits.empty() || slices.ContainsFunc(c.opts.Locks.Busy(), resolving) {
		if err := clock.Sleep(ctx, drainPoll); err != nil {
			return kverr.New(kverr.Unavailable, "committed transactions were not applied in all their shards in time: %w", err)
		}
	}
	return nil
}

// ResumeCommits ends a pause. An id that is not paused is ignored.
func (c *Coordinator) ResumeCommits(id [16]byte) { c.commits.resume(id) }

func (g *gate) pause(id [16]byte, limit time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.resumed == nil {
		g.resumed, g.pauses = make(chan struct{}), make(map[[16]byte]*time.Timer)
	}
	if g.pauses[id] == nil {
		g.pauses[id] = time.AfterFunc(limit, func() { g.resume(id) })
	}
}

func (g *gate) resume(id [16]byte) {
	g.mu.Lock()
	defer g.mu.Unlock()
	timer := g.pauses[id]
	if timer == nil {
		return
	}
	timer.Stop()
	if delete(g.pauses, id); len(g.pauses) == 0 {
		close(g.resumed)
		g.resumed = nil
	}
}

// enter reports whether the caller may commit, and must then call leave.
func (g *gate) enter(ctx context.Context, deadline time.Time) bool {
	for {
		resumed := g.tryEnter()
		if resumed == nil {
			return true
		}
		select {
		case <-resumed:
		case <-time.After(time.Until(deadline)):
			return false
		case <-ctx.Done():
			return false
		}
	}
}

func (g *gate) tryEnter() (resumed <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.resumed == nil {
		g.inside++
	}
	return g.resumed
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside--
}

func (g *gate) empty() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.inside == 0
}
