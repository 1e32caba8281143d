package bulk

import (
	"sync/atomic"
	"time"
)

// Served is a number of requests and the sum of their latencies.
type Served struct {
	Count   uint64
	Latency time.Duration
}

// Since returns what was added to an earlier total. It is correct even if the sum has overflowed.
func (s Served) Since(earlier Served) Served {
	return Served{s.Count - earlier.Count, s.Latency - earlier.Latency}
}

// Tally adds up served requests. The zero value is ready for concurrent use.
type Tally struct {
	count   atomic.Uint64
	latency atomic.Int64
}

// Add notes requests that were answered together.
func (t *Tally) Add(requests int, took time.Duration) {
	t.count.Add(uint64(requests))
	t.latency.Add(int64(requests) * int64(took))
}

// Total returns all requests so far.
func (t *Tally) Total() Served { return Served{t.count.Load(), time.Duration(t.latency.Load())} }
