package readthrough

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"time"
)

// permits admits the calls of a cache's loader.
//
// A loader that waits in a nested read lends its permit to urgent loads, which are those that another
// load may be waiting for. Nested loads therefore always make progress (RT5), and a burst cannot begin
// more than MaxLoads outer ones.
type permits struct {
	maxLoads int
	maxKeys  int // bounds the claims of batches, whose renewals could otherwise overload the cluster
	maxWait  time.Duration

	mu              sync.Mutex
	held, working   int       // permits, and those of them that are not lent
	keys            int       // of the held permits
	urgent, regular list.List // of *permit
	mean, deviation time.Duration
}

func newPermits(maxLoads int, maxWait time.Duration) *permits {
	return &permits{maxLoads: maxLoads, maxKeys: max(1024, maxLoads), maxWait: maxWait}
}

// demand describes the callers that wait for a flight. It is guarded by permits.mu.
type demand struct {
	callers  int
	deadline time.Time // the latest of any caller
	urgent   bool
	permit   *permit // the latest that the flight has asked for
}

// permit allows one call of the loader. It is guarded by permits.mu.
type permit struct {
	pool    *permits
	flights []*flight
	asked   time.Time

	queue   *list.List // nil unless it waits
	element *list.Element
	decided chan struct{}

	held, working bool
	nestedReads   int
}

// addCaller notes that somebody waits for a flight, until removeCaller.
func (ps *permits) addCaller(ctx context.Context, d *demand, urgent bool) {
	deadline, limited := ctx.Deadline()
	if !limited {
		deadline = time.Now().Add(maxTTL)
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	d.callers++
	d.urgent = d.urgent || urgent
	if deadline.After(d.deadline) {
		d.deadline = deadline
	}
	if p := d.permit; urgent && p != nil && p.queue == &ps.regular {
		ps.regular.Remove(p.element)
		p.queue, p.element = &ps.urgent, ps.urgent.PushBack(p)
		ps.dispatch(nil)
	}
}

func (ps *permits) removeCaller(d *demand) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	d.callers--
}

// acquire waits for a permit to load some flights together.
func (ps *permits) acquire(ctx context.Context, flights []*flight) (*permit, error) {
	p := &permit{pool: ps, flights: flights, asked: time.Now(), queue: &ps.regular, decided: make(chan struct{})}
	ps.mu.Lock()
	for _, f := range flights {
		f.demand.permit = p
		if f.demand.urgent || f.claim != nil {
			p.queue = &ps.urgent
		}
	}
	p.element = p.queue.PushBack(p)
	ps.dispatch(p)
	ps.mu.Unlock()

	ctx, cancel := context.WithTimeoutCause(ctx, ps.maxWait, ErrTooManyLoads)
	defer cancel()
	select {
	case <-p.decided:
		if !p.held {
			return nil, ErrTooManyLoads
		}
		return p, nil
	case <-ctx.Done():
		p.release()
		return nil, context.Cause(ctx)
	}
}

// dispatch hands out the free permits. It never refuses the newcomer, which has not had to wait.
func (ps *permits) dispatch(newcomer *permit) {
	for ps.working < ps.maxLoads {
		next := ps.urgent.Front()
		if next == nil && ps.held < ps.maxLoads && ps.keys < ps.maxKeys {
			next = ps.regular.Front()
		}
		if next == nil {
			return
		}
		p := next.Value.(*permit)
		if !p.held && (p == newcomer || p.isInTime()) {
			p.held = true
			ps.held++
			ps.keys += len(p.flights)
		}
		p.settle(p.held)
	}
}

// isInTime reports whether some caller is likely to get the result (RT7). A caller with half of its time
// left always counts, so that a few slow loads cannot get a whole queue refused.
func (p *permit) isInTime() bool {
	needed := min(p.pool.mean+3*p.pool.deviation, time.Since(p.asked))
	return slices.ContainsFunc(p.flights, func(f *flight) bool {
		return f.demand.callers > 0 && time.Until(f.demand.deadline) > needed
	})
}

// observe adds the time from a permit to its result to the moving averages.
func (ps *permits) observe(took time.Duration) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if ps.mean == 0 {
		ps.mean = took
	}
	ps.deviation += ((took - ps.mean).Abs() - ps.deviation) / 16
	ps.mean += (took - ps.mean) / 16
}

// settle ends the permit's wait, if any, and counts it as working or not.
func (p *permit) settle(working bool) {
	if p.working {
		p.pool.working--
	}
	if p.working = working; working {
		p.pool.working++
	}
	if p.queue != nil {
		p.queue.Remove(p.element)
		p.queue = nil
		close(p.decided)
	}
}

func (p *permit) release() {
	ps := p.pool
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p.held {
		p.held = false
		ps.held--
		ps.keys -= len(p.flights)
	}
	p.settle(false)
	ps.dispatch(nil)
}

// lend begins a nested read.
func (p *permit) lend() {
	p.pool.mu.Lock()
	defer p.pool.mu.Unlock()
	p.nestedReads++
	p.settle(false)
	p.pool.dispatch(nil)
}

// takeBack ends a nested read. The last one waits, ahead of all others, until its loader may work again.
func (p *permit) takeBack(ctx context.Context) {
	ps, decided := p.pool, make(chan struct{})
	ps.mu.Lock()
	p.nestedReads--
	if p.nestedReads > 0 || !p.held {
		ps.mu.Unlock()
		return
	}
	p.queue, p.element, p.decided = &ps.urgent, ps.urgent.PushFront(p), decided
	ps.dispatch(nil)
	ps.mu.Unlock()
	select {
	case <-decided:
	case <-ctx.Done():
	}
}
