package client

import (
	"slices"
	"sync"

	"github.com/ringfort/ringfort/internal/wake"
)

// stallEvents are the Stalled and Resumed that the loop of a watch has not got yet. A shard
// watch must not wait for the loop: it has a shard to find again. So it leaves its event
// here, at most one for each shard watch.
type stallEvents struct {
	mu      sync.Mutex
	waiting []*shardWatch // in the order in which they were added
	wake    chan struct{}
}

// add adds an event. If the shard watch has one here already, they are a stall and its end,
// or the other way round: the loop knows already how it is, and both are dropped.
func (n *stallEvents) add(t *shardWatch, c Changes) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i, other := range n.waiting {
		if other == t {
			n.waiting = append(n.waiting[:i], n.waiting[i+1:]...)
			return
		}
	}
	t.stallEvent = &c
	n.waiting = append(n.waiting, t)
	wake.Up(n.wake)
}

// split gives the event of t to another shard watch too, which follows a part of its slots
// from now on.
func (n *stallEvents) split(t, other *shardWatch) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.Contains(n.waiting, t) {
		other.stallEvent = new(*t.stallEvent)
		t.stallEvent.arc.To, other.stallEvent.arc = other.arc.From, other.arc
		n.waiting = append(n.waiting, other)
		return
	}
}

// next returns the oldest event, if there is one.
func (n *stallEvents) next() (c Changes, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.waiting) == 0 {
		return c, false
	}
	c = *n.waiting[0].stallEvent
	n.waiting = n.waiting[1:]
	return c, true
}
