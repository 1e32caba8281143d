package ephemeral

import (
	"math"
	"time"
)

// This file says when a key is due.

const (
	// minGrace is the least time that owners get when the timers restart, whatever their TTL. It covers
	// a client's connection attempt that has to time out, its backoff, and the next attempt.
	minGrace = 5 * time.Second
	// lastGrace replaces that for an owner that this replica has already awaited twice as long, over
	// several leaderships. Otherwise frequent leader changes would keep dead keys forever.
	lastGrace = time.Second
)

// timer is what earlier leaderships and restarts mean for a holding.
type timer struct {
	restarted bool // the holding existed when the table's timers last restarted
	// awaited is how long earlier leaderships have waited since the owner was heard at awaitedSince.
	awaited, awaitedSince time.Duration
}

// waited returns awaited, unless the owner has been heard since.
func (t *timer) waited(heard time.Duration) time.Duration {
	if heard != t.awaitedSince {
		return 0
	}
	return t.awaited
}

// suspend notes the end of a leadership whose timers last restarted at began.
func (t *timer) suspend(heard, began, now time.Duration) {
	t.awaited, t.awaitedSince = t.waited(heard)+now-max(heard, began), heard
}

// restartTimers gives all owners a grace period (EK3).
func (t *Table) restartTimers(now time.Duration) {
	t.restarted, t.next = now, now
	for _, h := range t.holdings {
		h.restarted = true
	}
}

// dueAt returns when the holding's keys with this TTL are due, unless their owner is heard.
func (t *Table) dueAt(h *holding, ttl time.Duration) time.Duration {
	due := h.owner.heard + ttl
	if !h.restarted {
		return due
	}
	grace := max(ttl, minGrace)
	if h.waited(h.owner.heard) >= 2*grace {
		grace = lastGrace
	}
	return max(due, t.restarted+grace)
}

// anyDue reports whether a key may be due. While all owners are alive, it looks at them about twice
// per TTL, and never at their keys.
func (t *Table) anyDue(now time.Duration) bool {
	if now < t.next {
		return false
	}
	t.next = math.MaxInt64
	for _, h := range t.holdings {
		t.next = min(t.next, t.dueAt(h, h.shortest))
	}
	return now >= t.next
}
