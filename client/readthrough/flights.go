package readthrough

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// maxFlights bounds the keys that a cache waits for, since flights outlive their callers.
const maxFlights = 1 << 15

// moment orders the events of one cache.
type moment uint64

// result is the outcome of a flight. No invalidation that had returned by asOf has outdated it.
type result struct {
	entry
	err  error
	asOf moment
	ttl  time.Duration // for which a loaded entry is to be stored
	// blamed are the keys of a batch that has failed as a whole. Any of them may be the cause.
	blamed []string
}

// flight is the work on one key that the callers of a process share.
type flight struct {
	done chan struct{}
	result

	key      string
	typedKey any // as its first caller has passed it
	demand   demand
	blockers blockers
	// atOrigin is set while the flight waits for a loader, here or in another process, and stays set if
	// it ends there. Otherwise its delay or failure is the cluster's (RT9).
	atOrigin atomic.Bool

	// The rest belongs to the one goroutine that is working on the flight.
	justMissed bool   // its caller has found the key absent, so the first claim needs no other read
	seen       result // the latest read of the key, or the latest error of the cluster
	reloads    bool   // the key keeps its old value during the load, so the claim has a key of its own
	claimKey   string
	holder     entry  // what claimKey holds
	claim      *claim // once this process has it
	lostRace   bool   // the latest attempt to claim came too late
	awaited    string // the ID of the latest load of another process
	waits      int    // how many of those there were
}

// work finishes up to MaxBatch flights.
type work func(context.Context, []*flight)

func newFlight(l *lookup) *flight {
	return &flight{key: l.key, typedKey: l.typedKey, done: make(chan struct{})}
}

func setAtOrigin(batch []*flight, at bool) {
	for _, f := range batch {
		f.atOrigin.Store(at)
	}
}

// wait returns false if ctx has ended and there is no result.
func (f *flight) wait(ctx context.Context) bool {
	select {
	case <-f.done:
	case <-ctx.Done():
	}
	select {
	case <-f.done:
		return true
	default:
		return false
	}
}

// flights owns the goroutines of a cache. Unlike a plain singleflight, it dates each result, so that no
// caller takes one that may have been outdated before it arrived (RT3).
type flights struct {
	life    context.Context
	stop    context.CancelFunc
	running sync.WaitGroup
	clock   atomic.Uint64

	mu    sync.Mutex
	byKey map[string]*flight
}

func newFlights() *flights {
	fs := &flights{byKey: make(map[string]*flight)}
	fs.life, fs.stop = context.WithCancel(context.Background())
	return fs
}

func (fs *flights) now() moment { return moment(fs.clock.Add(1)) }

// failure is a result for all callers that are waiting now.
func (fs *flights) failure(err error) result { return result{err: err, asOf: fs.now()} }

// join returns the flight of a key. If that is a new one, the caller must launch it.
func (fs *flights) join(l *lookup) (f *flight, started bool, err error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	switch {
	case fs.closed():
		return nil, false, ErrClosed
	case fs.byKey[l.key] != nil:
		return fs.byKey[l.key], false, nil
	case len(fs.byKey) >= maxFlights:
		return nil, false, ErrTooManyLoads
	}
	f = newFlight(l)
	fs.byKey[l.key] = f
	return f, true, nil
}

func (fs *flights) launch(values context.Context, batch []*flight, w work) {
	if !fs.start(values, func(ctx context.Context) { w(ctx, batch) }) {
		for _, f := range batch {
			fs.finish(f, fs.failure(ErrClosed))
		}
	}
}

func (fs *flights) finish(f *flight, r result) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.byKey[f.key] == f {
		delete(fs.byKey, f.key)
	}
	f.result = r
	close(f.done)
}

// start runs work in a goroutine, unless the cache is closed. Only close cancels its context.
func (fs *flights) start(values context.Context, work func(context.Context)) bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.closed() {
		return false
	}
	fs.running.Go(func() {
		ctx, cancel := context.WithCancelCause(context.WithoutCancel(values))
		defer cancel(nil)
		defer context.AfterFunc(fs.life, func() { cancel(ErrClosed) })()
		work(ctx)
	})
	return true
}

func (fs *flights) closed() bool { return fs.life.Err() != nil }

func (fs *flights) close() {
	fs.mu.Lock()
	fs.stop()
	fs.mu.Unlock()
	fs.running.Wait()
}
