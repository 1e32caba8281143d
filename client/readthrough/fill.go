package readthrough

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
)

// maxWaits is how many loads of other processes may end without a stored result before a process stops
// waiting for its turn (RT4).
const maxWaits = 3

// step is what a flight does next.
type step int

const (
	stepFinish step = iota
	stepFail
	stepClaim
	stepWait
	stepLoadUnclaimed
	steps
)

// fill finishes a batch of keys that a caller has missed. Those that take the same step stay together,
// and none waits for another step, since a load may need any of them.
func (c *CacheOf[K, V]) fill(ctx context.Context, flights []*flight) {
	if !slices.ContainsFunc(flights, func(f *flight) bool { return !f.justMissed || f.lostRace }) {
		for _, f := range flights {
			f.claimKey = c.cfg.Prefix + f.key
		}
		c.claimAndLoad(ctx, flights, c.fill, c.failOrFallBack)
		return
	}
	var branches branches
	defer branches.Wait()
	var changed <-chan struct{}
	for {
		c.inspect(ctx, flights, func(e entry) bool { return e.kind == kindMismatch || e.isAnswer() && !c.mayServe(e) })
		var next [steps][]*flight
		for _, f := range flights {
			s := c.nextStep(f)
			f.atOrigin.Store(s == stepWait)
			next[s] = append(next[s], f)
		}
		for _, f := range next[stepFinish] {
			c.flights.finish(f, f.seen)
		}
		branches.start(ctx, next[stepFail], c.failOrFallBack)
		branches.start(ctx, next[stepLoadUnclaimed], c.loadUnclaimed)
		branches.start(ctx, next[stepClaim], func(ctx context.Context, free []*flight) {
			c.claimAndLoad(ctx, free, c.fill, c.failOrFallBack)
		})
		if flights = next[stepWait]; len(flights) == 0 {
			return
		}
		if changed == nil {
			var stop func()
			changed, stop = watch(ctx, c.client, c.storedKeys(flights))
			defer stop()
		}
		select {
		case <-changed:
		case <-time.After(pollEvery):
		case <-ctx.Done():
		}
	}
}

func (c *CacheOf[K, V]) nextStep(f *flight) step {
	claimed, lostRace := f.holder.kind == kindClaim, f.lostRace
	id := f.holder.claimID()
	deadlock := !waits.awaitClaims(f, f.holder.blockingClaims())
	f.lostRace = false
	switch {
	case f.seen.err != nil:
		return stepFail
	case f.seen.isAnswer() && !f.reloads:
		return stepFinish
	case f.seen.kind == kindChanging:
		return stepLoadUnclaimed
	case f.seen.kind == kindFoundNothing && f.awaited != "" && id == f.awaited:
		f.seen.entry = entry{kind: kindNotFound}
		return stepFinish
	case lostRace, claimed && id != f.awaited:
		f.awaited = id
		f.waits++
	}
	switch {
	case f.waits > maxWaits, deadlock:
		return stepLoadUnclaimed
	case claimed:
		return stepWait
	}
	return stepClaim
}

// inspect reads the keys of flights, and the reload claims of the values that are due.
func (c *CacheOf[K, V]) inspect(ctx context.Context, flights []*flight, due func(entry) bool) {
	var reloads []*flight
	var claimKeys []string
	stored := c.storedKeys(flights)
	for i, r := range c.read(ctx, stored...) {
		f := flights[i]
		f.seen, f.holder, f.claimKey, f.reloads = r, r.entry, stored[i], due(r.entry)
		if f.reloads {
			f.claimKey = reloadKey(c.cfg.Prefix, f.key, r.version)
			reloads, claimKeys = append(reloads, f), append(claimKeys, f.claimKey)
		}
	}
	for i, r := range c.read(ctx, claimKeys...) {
		reloads[i].holder, reloads[i].seen.err = r.entry, r.err
	}
}

func (c *CacheOf[K, V]) storedKeys(flights []*flight) []string {
	stored := make([]string, len(flights))
	for i, f := range flights {
		stored[i] = c.cfg.Prefix + f.key
	}
	return stored
}

// read is a linearizable read, which also fills the client's cache.
func (c *CacheOf[K, V]) read(ctx context.Context, stored ...string) []result {
	if len(stored) == 0 {
		return nil
	}
	asOf, results := c.flights.now(), make([]result, len(stored))
	items, _ := c.client.GetMany(ctx, stored, client.Piecewise(), client.LeaseIfPresent(), client.ReadTimeout(c.cfg.ClusterTimeout)) // each has its error
	for i := range items {
		e, err := entryOf(&items[i].Item, items[i].Err, c.codec.Shape())
		results[i] = result{entry: e, err: err, asOf: asOf}
	}
	return results
}

// claimAndLoad loads the keys of a batch that it can claim. It passes on those that have changed since
// they were inspected, and those that the cluster has failed. It waits for a permit first, so that a busy
// process leaves the keys to others.
func (c *CacheOf[K, V]) claimAndLoad(ctx context.Context, batch []*flight, onLost, onError work) {
	setAtOrigin(batch, true) // only running loaders hold permits for long
	p, err := c.permits.acquire(ctx, batch)
	if err != nil {
		for _, f := range batch {
			c.flights.finish(f, c.flights.failure(err))
		}
		return
	}
	setAtOrigin(batch, false)
	var branches branches
	defer branches.Wait()
	id, tried := rand.Text(), make(chan *flight, len(batch))
	for _, f := range batch {
		branches.Go(func() {
			f.claim, f.seen.err = c.claim(ctx, f, id)
			tried <- f
		})
	}
	for left := len(batch); left > 0; p = nil {
		var won, lost, failed []*flight
		for _, f := range c.gatherClaims(tried, left) {
			left--
			switch {
			case f.claim != nil:
				won = append(won, f)
			case errors.Is(f.seen.err, client.ErrConditionFailed):
				f.lostRace, f.seen.err = true, nil
				lost = append(lost, f)
			default:
				failed = append(failed, f)
			}
		}
		if p := p; len(won) > 0 {
			branches.Go(func() { c.loadAndFinish(ctx, won, p) })
		} else if p != nil {
			p.release()
		}
		branches.start(ctx, lost, onLost)
		branches.start(ctx, failed, onError)
	}
}

// gatherClaims receives up to n flights. It gives up on claims that take much longer than others do, so
// that a failing shard holds up neither the permit nor the rest of the batch.
func (c *CacheOf[K, V]) gatherClaims(tried <-chan *flight, n int) (flights []*flight) {
	for began := time.Now(); len(flights) < n; {
		select {
		case f := <-tried:
			flights = append(flights, f)
		case <-time.After(slowClaim):
			if time.Since(began) >= writesPerClaimTTL*time.Duration(max(c.missTime.Load(), c.claimTime.Load())) {
				return flights
			}
		}
	}
	return flights
}

// branches are the goroutines into which a set of flights has split.
type branches struct{ sync.WaitGroup }

func (b *branches) start(ctx context.Context, flights []*flight, w work) {
	if len(flights) > 0 {
		b.Go(func() { w(ctx, flights) })
	}
}

func inParallel(n int, do func(i int)) {
	if n == 1 {
		do(0)
		return
	}
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { do(i) })
	}
	all.Wait()
}
