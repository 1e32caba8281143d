package readthrough

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
)

// askedKeys is the set of keys that one caller or one call of the loader wants.
type askedKeys map[string]bool

// mayGet is false for the error of a batch that also had the keys of other callers (RT13).
func (a askedKeys) mayGet(r result) bool {
	return !slices.ContainsFunc(r.blamed, func(key string) bool { return !a[key] })
}

// sharing is one caller's wait for flights.
type sharing struct {
	asked    askedKeys
	outage   error // why new flights do without the cluster, or nil
	first    bool  // the lookups have not waited for a flight yet
	justRead bool  // the lookups have the results of a linearizable read
}

// share resolves lookups by joining the flights of their keys or starting some. A second flight begins
// after the caller has arrived, so its result is recent enough. It takes only as many keys at a time as
// can be loaded at once, so that a large read neither fills the queue nor times out in it.
func (c *CacheOf[K, V]) share(ctx context.Context, lookups []*lookup, outage error) {
	if len(lookups) == 0 {
		return
	}
	arrived, outer := c.flights.now(), callOf(ctx)
	batches := max(1, min(c.cfg.MaxLoads, min(c.permits.maxKeys, maxFlights/4)/c.cfg.MaxBatch))
	s := sharing{asked: make(askedKeys, len(lookups)), outage: outage, justRead: c.cfg.MaxStale == 0}
	for _, l := range lookups {
		s.asked[l.key] = true
	}
	for open := range slices.Chunk(lookups, batches*c.cfg.MaxBatch) {
		for s.first = true; len(open) > 0; s.first = false {
			joined := c.join(ctx, open, s)
			open, s.justRead = nil, false
			for _, j := range joined {
				f, l := j.flight, j.lookup
				switch {
				case !f.wait(ctx):
					l.err = ctx.Err()
				case errors.Is(f.err, ErrLoadTimeout) && s.first && !j.started: // takes over
					open = append(open, l)
				case f.err != nil && c.flights.closed():
					l.err = ErrClosed
				case !s.asked.mayGet(f.result):
					l.sharedFailures++
					open = append(open, l)
				case f.asOf > arrived:
					l.entry, l.err = f.entry, f.err
					l.data = bytes.Clone(f.data)
				default:
					open = append(open, l)
				}
				l.atOrigin = f.atOrigin.Load()
				c.permits.removeCaller(&f.demand)
				waits.leaveFlight(outer, f)
			}
		}
	}
}

// joinedFlight is a lookup that waits.
type joinedFlight struct {
	lookup  *lookup
	flight  *flight
	started bool
}

// join gives each lookup a flight or an error.
func (c *CacheOf[K, V]) join(ctx context.Context, lookups []*lookup, s sharing) (joined []joinedFlight) {
	outer, detached := callOf(ctx), c.detach(ctx)
	// An expired value is served if its load fails, which another caller's key must not bring about (RT9).
	single := len(s.asked) == 1 && s.first && lookups[0].kind != kindValue
	var started, repeated []*flight
	for _, l := range lookups {
		j, absent := joinedFlight{lookup: l}, s.justRead && l.isAbsent()
		l.entry = entry{}
		if l.err = cmp.Or(ctx.Err(), outer.checkCycle(c.flights, l.key)); l.err != nil {
			continue
		}
		if l.err = c.failures.paused(l.key, s.asked); l.err != nil {
			l.atOrigin = true
			continue
		}
		if l.sharedFailures > 1 { // Another caller keeps putting this key into batches that fail.
			j.flight, j.started = newFlight(l), true
		} else if j.flight, j.started, l.err = c.flights.join(l); l.err != nil {
			l.atOrigin = errors.Is(l.err, ErrTooManyLoads)
			continue
		}
		if j.started {
			j.flight.justMissed = absent
			started = append(started, j.flight)
		}
		if !waits.awaitFlight(outer, j.flight) {
			j.flight, j.started = newFlight(l), true
			waits.awaitFlight(outer, j.flight)
			repeated = append(repeated, j.flight)
		}
		c.permits.addCaller(ctx, &j.flight.demand, outer != nil)
		joined = append(joined, j)
	}
	fill := c.fill
	if s.outage != nil {
		fill = c.fallBack(s.outage)
	} else if single && len(started) == 1 && c.mayBatch(ctx, started[0].key) {
		c.launchInBatch(detached, started[0])
		return joined
	}
	for _, batch := range batchesOf(c.suspects, started, func(f *flight) string { return f.key }) {
		c.flights.launch(detached, batch, fill)
	}
	if size := len(repeated); size > 0 {
		if size >= len(outer.keys) {
			size = 1 // Repeated batches must shrink, or a cycle would never show.
		}
		for batch := range slices.Chunk(repeated, min(size, c.cfg.MaxBatch)) {
			c.flights.launch(detached, batch, c.loadUnclaimed)
		}
	}
	return joined
}
