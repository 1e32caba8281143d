package readthrough

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
)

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
	slots   chan struct{} // one for each flight and refresh

	mu         sync.Mutex
	byKey      map[string]*flight
	refreshing sync.Map // of keys; every hit of a key that is due looks here
}

func newFlights(limit int) *flights {
	fs := &flights{slots: make(chan struct{}, limit), byKey: make(map[string]*flight)}
	fs.life, fs.stop = context.WithCancel(context.Background())
	return fs
}

func (fs *flights) now() moment { return moment(fs.clock.Add(1)) }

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
		case f.err != nil, f.asOf > arrived:
			return entry{f.kind, bytes.Clone(f.data)}, f.err
		}
	}
}

func (fs *flights) join(ctx context.Context, key string, work func(context.Context, string) result) (f *flight, started bool, err error) {
	fs.mu.Lock()
	f = fs.byKey[key]
	fs.mu.Unlock()
	if f != nil {
		return f, false, nil
	}
	select {
	case fs.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, false, ctx.Err()
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if fs.closed() {
		<-fs.slots
		return nil, false, ErrClosed
	}
	if other := fs.byKey[key]; other != nil {
		<-fs.slots
		return other, false, nil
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

// inBackground starts a refresh, unless the key has one or misses may need the slot.
func (fs *flights) inBackground(ctx context.Context, key string, refresh func(context.Context, string)) {
	if _, busy := fs.refreshing.Load(key); busy || 2*len(fs.slots) >= cap(fs.slots) {
		return
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if _, busy := fs.refreshing.Load(key); busy || fs.closed() {
		return
	}
	select {
	case fs.slots <- struct{}{}:
		fs.refreshing.Store(key, nil)
		fs.startLocked(ctx, func(ctx context.Context) {
			defer fs.refreshing.Delete(key)
			refresh(ctx, key)
		})
	default:
	}
}

// startLocked runs work in the slot that the caller has taken. Only close cancels its context.
func (fs *flights) startLocked(values context.Context, work func(context.Context)) {
	fs.running.Go(func() {
		ctx, cancel := context.WithCancelCause(context.WithoutCancel(values))
		defer cancel(nil)
		defer context.AfterFunc(fs.life, func() { cancel(ErrClosed) })()
		work(ctx)
		<-fs.slots
	})
}

func (fs *flights) closed() bool { return fs.life.Err() != nil }

func (fs *flights) close() {
	fs.mu.Lock()
	fs.stop()
	fs.mu.Unlock()
	fs.running.Wait()
}
