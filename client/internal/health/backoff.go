package health

import (
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/backoff"
)

// This file keeps pings rare while responses are slow. They would otherwise add to an overload, and more
// so with each node that a client is connected to.

const (
	// A response is late after lateFactor times the usual time, and always after maxPingAfter.
	lateFactor   = 3
	maxPingAfter = 500 * time.Millisecond
	// Response times are averaged over averageOver, and forgotten after usualFor without a response.
	averageOver = time.Second
	usualFor    = 10 * time.Second
	// These bound how often trouble with other nodes may cause a ping.
	minVerifyPause = time.Second
	maxVerifyPause = 30 * time.Second
)

// ResponseTimes estimates how long responses usually take. The zero value is ready for concurrent use.
type ResponseTimes struct {
	mu                  sync.Mutex
	usual, last, lastAt time.Duration
}

// add weighs by time, and needs two slow responses in a row. So those that have waited for one election
// do not count, however many they are.
func (t *ResponseTimes) add(now, took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now-t.lastAt > usualFor {
		t.usual, t.last = 0, 0
	}
	weight := min(1, max(0, now-t.lastAt).Seconds()/averageOver.Seconds())
	t.usual += time.Duration(weight * float64(min(took, t.last, maxPingAfter)-t.usual))
	t.last, t.lastAt = took, now
}

func (t *ResponseTimes) lateAfter(now time.Duration) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now-t.lastAt > usualFor {
		return 0
	}
	return min(lateFactor*t.usual, maxPingAfter)
}

// verifications backs off for as long as the trouble continues.
type verifications struct {
	next  time.Duration
	count int // while it has continued
}

func (v *verifications) allow(now, leastPause time.Duration) bool {
	if now < v.next {
		return false
	}
	policy := backoff.Policy{First: max(minVerifyPause, leastPause), Longest: maxVerifyPause}
	if now >= v.next+policy.Pause(v.count) {
		v.count = 0
	}
	v.count++
	v.next = now + policy.Pause(v.count)
	return true
}

// Responded notes how long a request has taken.
func (r *Record) Responded(now, took time.Duration) {
	r.ofNode.add(now, took)
	r.ofCluster.add(now, took)
}
