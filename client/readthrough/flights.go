package readthrough

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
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
}

// flight is the work on one key that the callers of a process share.
type flight struct {
	done chan struct{}
	result
}

// flights owns the goroutines of a cache. Unlike a plain singleflight, it never gives a caller a result
// that may have been outdated before the caller arrived (RT3).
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

// share joins the key's flight or starts one. A second flight begins after the caller has arrived, so
// nobody needs a third.
func (fs *flights) share(ctx context.Context, key string, work func(context.Context, string) result) (entry, error) {
	arrived := fs.now()
	for first := true; ; first = false {
		f, started, err := fs.join(ctx, key, work)
		if err != nil {
			return entry{}, err
		}
		select {
		case <-f.done:
		case <-ctx.Done():
			return entry{}, ctx.Err()
		}
		takesOver := errors.Is(f.err, ErrLoadTimeout) && first && !started
		switch {
		case takesOver:
		case f.err != nil && fs.closed():
			return entry{}, ErrClosed
		case f.asOf > arrived:
			return entry{kind: f.kind, data: bytes.Clone(f.data)}, f.err
		}
	}
}

func (fs *flights) join(ctx context.Context, key string, work func(context.Context, string) result) (f *flight, started bool, err error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	switch {
	case fs.closed():
		return nil, false, ErrClosed
	case fs.byKey[key] != nil:
		return fs.byKey[key], false, nil
	case len(fs.byKey) >= maxFlights:
		return nil, false, ErrTooManyLoads
	}
	f = &flight{done: make(chan struct{})}
	fs.byKey[key] = f
	fs.startLocked(ctx, func(ctx context.Context) {
		f.result = work(ctx, key)
		fs.mu.Lock()
		defer fs.mu.Unlock()
		delete(fs.byKey, key)
		close(f.done)
	})
	return f, true, nil
}

// start runs work in a goroutine, unless the cache is closed. Only close cancels its context.
func (fs *flights) start(values context.Context, work func(context.Context)) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if !fs.closed() {
		fs.startLocked(values, work)
	}
}

func (fs *flights) startLocked(values context.Context, work func(context.Context)) {
	fs.running.Go(func() {
		ctx, cancel := context.WithCancelCause(context.WithoutCancel(values))
		defer cancel(nil)
		defer context.AfterFunc(fs.life, func() { cancel(ErrClosed) })()
		work(ctx)
	})
}

func (fs *flights) closed() bool { return fs.life.Err() != nil }

func (fs *flights) close() {
	fs.mu.Lock()
	fs.stop()
	fs.mu.Unlock()
	fs.running.Wait()
}
