package keycount

import (
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	// stepKeys and stepTimeout bound one step.
	stepKeys    = 100_000
	stepTimeout = 5 * time.Second
	// The pause after a step is minPause, or pauseFactor times its duration if that is longer.
	minPause    = 10 * time.Second
	pauseFactor = 20
	// maxWait is how long after its start callers wait for a step. Clients send INFO when they connect.
	maxWait = 100 * time.Millisecond
)

// Key is a stored key.
type Key struct {
	Name string
	TTL  time.Duration // 0 if it has none
}

// Scan yields the first limit keys of some slots that are greater than after, by slot and then by name.
type Scan func(ctx context.Context, slots shardmap.Arc, after string, limit int) iter.Seq2[Key, error]

// Estimate describes the keys of some slots.
type Estimate struct {
	Keys, Expiring uint64
	MeanTTL        time.Duration // of the expiring keys, when they were counted
}

// Estimator is safe for concurrent use. Its zero value is ready.
type Estimator struct {
	mu       sync.Mutex
	counts   *[database.Count]*counts // nil until a step has succeeded; never modified
	stepping bool
	due      time.Time       // of the next step
	fresh    context.Context // ends with the latest step, or after maxWait

	sweep   sweep // belongs to the step
	running sync.WaitGroup
}

// Estimate describes each database, or returns false if nothing has been counted yet. The slots must be
// in ascending order. If a step is due, it starts one that uses ctx and scan, and that may outlast the call.
func (e *Estimator) Estimate(ctx context.Context, slots []shardmap.Arc, scan Scan) (all [database.Count]Estimate, known bool) {
	<-e.renew(ctx, slots, scan)
	e.mu.Lock()
	counts := e.counts
	e.mu.Unlock()
	if counts == nil {
		return all, false
	}
	for db, c := range counts {
		if c != nil {
			all[db] = c.sum(slots)
		}
	}
	return all, true
}

// Wait returns when no step is running. To end one early, cancel its context.
func (e *Estimator) Wait() { e.running.Wait() }

func (e *Estimator) renew(ctx context.Context, slots []shardmap.Arc, scan Scan) (fresh <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if began := time.Now(); !e.stepping && !began.Before(e.due) {
		var finished context.CancelFunc
		e.stepping = true
		e.fresh, finished = context.WithTimeout(ctx, maxWait)
		e.running.Go(func() {
			defer finished()
			ctx, cancel := context.WithTimeout(ctx, stepTimeout)
			defer cancel()
			counts := e.sweep.step(ctx, slots, scan)
			e.mu.Lock()
			defer e.mu.Unlock()
			if counts != nil {
				e.counts = counts
			}
			e.stepping, e.due = false, time.Now().Add(max(minPause, pauseFactor*time.Since(began)))
		})
	}
	return e.fresh.Done()
}

// tally describes the keys of one slot.
type tally struct {
	keys, expiring uint64
	ttls           float64 // their sum, in nanoseconds
	complete       bool    // the slot has been counted to its end at least once
}

// counts are the result of a step for one database.
type counts struct {
	slots []tally
	// typical stands in for the slots that have not been reached yet. It is the median of the others,
	// because a few crowded slots would dominate the mean.
	typical uint64
}

func newCounts(slots []tally) *counts {
	var sizes []uint64
	for _, t := range slots {
		if t.complete {
			sizes = append(sizes, t.keys)
		}
	}
	c := &counts{slots: slices.Clone(slots)}
	if slices.Sort(sizes); len(sizes) > 0 {
		c.typical = sizes[(len(sizes)-1)/2]
	}
	return c
}

func (c *counts) sum(slots []shardmap.Arc) (e Estimate) {
	var seen tally
	for _, arc := range slots {
		for _, t := range c.slots[arc.From:arc.To] {
			seen.keys, seen.expiring, seen.ttls = seen.keys+t.keys, seen.expiring+t.expiring, seen.ttls+t.ttls
			if !t.complete {
				t.keys = max(t.keys, c.typical)
			}
			e.Keys += t.keys
		}
	}
	if seen.expiring > 0 {
		e.Expiring = uint64(float64(e.Keys) / float64(seen.keys) * float64(seen.expiring))
		e.MeanTTL = time.Duration(seen.ttls / float64(seen.expiring))
	}
	return e
}
