package mirror

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sync/atomic"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/sentinel"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/wake"
)

var (
	// ErrLoading means that the first listing is still in progress.
	ErrLoading = errors.New("mirror is loading")
	// ErrBehind means that the mirror may lack writes that are more than a few seconds old, for example
	// after an outage.
	ErrBehind = errors.New("mirror is catching up")
	// ErrStopped means that the mirror will never change again. The error also matches its cause,
	// which is [context.Canceled] after Close.
	ErrStopped = errors.New("mirror stopped")
	// ErrTooLarge means that the keys and values exceed the limit of [WithMaxBytes]. It also matches
	// [client.ErrTooLarge].
	ErrTooLarge = sentinel.Like(client.ErrTooLarge, "the keys and values are too large")
)

// DefaultMaxBytes is the default for [WithMaxBytes].
const DefaultMaxBytes = 256 << 20

// Option configures a Mirror.
type Option func(*follower)

// WithMaxBytes limits the size of the copy, counting each key, its value and 200 bytes of overhead. A
// mirror that would exceed the limit stops with [ErrTooLarge]. A mirror holds a further copy while it
// lists the keys again, and at most one for changes that it holds back. Snapshots that you keep hold the
// values that have changed since.
func WithMaxBytes(n int64) Option { return func(f *follower) { f.maxBytes = n } }

// Piecewise makes a mirror publish each change as it arrives. It then needs no checks, never delays a
// writer, and keeps following the other shards while one is unavailable. Use it for keys that are
// independent of each other: a snapshot shows different slots at different moments, and may have only
// a part of a transaction that wrote several slots.
func Piecewise() Option { return func(f *follower) { f.piecewise = true } }

// Mirror is a local copy of a set of keys. It is safe for concurrent use.
type Mirror struct {
	state    atomic.Pointer[state]
	cancel   context.CancelFunc
	done     context.Context // ends when the mirror has stopped
	follower *follower
}

// state is what readers see. It is replaced, never modified.
type state struct {
	snapshot Snapshot
	serial   uint64        // of the draft that it was
	loaded   bool          // a listing has succeeded
	err      error         // why the snapshot is not current
	replaced chan struct{} // closed when there is a newer state
}

// New starts a mirror of keys and returns immediately. The mirror is empty until its first listing is
// complete; see [Mirror.Wait]. Call Close when you no longer need it.
func New(c *client.Client, keys client.Keys, opts ...Option) *Mirror {
	ctx, cancel := context.WithCancel(context.Background())
	done, stopped := context.WithCancel(context.Background())
	m := &Mirror{cancel: cancel, done: done}
	m.state.Store(&state{err: ErrLoading, replaced: make(chan struct{})})
	f := &follower{
		client: c, keys: keys, slots: clienthooks.SlotsOf(keys), maxBytes: DefaultMaxBytes,
		barrier: c.NewBarrier(), hurry: make(chan struct{}, 1), publish: m.publish,
	}
	m.follower = f
	for _, opt := range opts {
		opt(f)
	}
	go func() {
		defer stopped()
		f.setErr(fmt.Errorf("%w: %w", ErrStopped, f.run(ctx)))
	}()
	return m
}

func (m *Mirror) publish(next state) {
	next.replaced = make(chan struct{})
	close(m.state.Swap(&next).replaced)
}

// Close stops the mirror and waits until it has stopped. The last snapshot remains readable. Close
// does not close the client, and may be called more than once.
func (m *Mirror) Close() {
	m.cancel()
	<-m.done.Done()
}

// Snapshot returns the current contents. It takes constant time and copies nothing.
func (m *Mirror) Snapshot() Snapshot { return m.state.Load().snapshot }

// Get is short for m.Snapshot().Get(key). To read several keys at one moment, use one [Snapshot].
func (m *Mirror) Get(key string) (client.Item, bool) { return m.Snapshot().Get(key) }

// Err returns nil while the mirror is keeping up with all its keys. Otherwise it returns the reason why
// the copy may be stale: [ErrLoading], [ErrBehind], the latest failure that the mirror is recovering
// from, or an error that matches [ErrStopped].
func (m *Mirror) Err() error { return m.state.Load().err }

// Wait waits until Err is nil, which is first the case when the keys have been listed. It fails if the
// mirror stops or ctx ends, with an error that also matches the reason that Err gave last.
func (m *Mirror) Wait(ctx context.Context) error {
	for {
		s := m.state.Load()
		if s.err == nil || errors.Is(s.err, ErrStopped) {
			return s.err
		}
		select {
		case <-s.replaced:
		case <-ctx.Done():
			return fmt.Errorf("wait for the mirror: %w: %w", ctx.Err(), s.err)
		}
	}
}

// Sync waits until the copy has every write that was acknowledged, to any client, before the call. Call
// it between a write and a decision that must take that write into account. It may be called from a
// loop over [Mirror.Updates]; take a new [Mirror.Snapshot] afterwards.
//
// Sync needs a quorum in every shard of the keys. It fails if the mirror stops or ctx ends, and the
// client's timeout applies unless ctx has a deadline. Concurrent calls share their requests.
func (m *Mirror) Sync(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(m.done, cancel)()
	err := m.awaitPresent(ctx)
	switch stale := m.Err(); {
	case err == nil:
		return nil
	case errors.Is(stale, ErrStopped):
		return stale
	case stale != nil:
		return fmt.Errorf("sync the mirror: %w: %w", err, stale)
	}
	return fmt.Errorf("sync the mirror: %w", err)
}

var errHeldBack = errors.New("the writes have arrived, but no check has confirmed that they form one state")

// awaitPresent waits until the draft has all acknowledged writes, and then until it is published.
func (m *Mirror) awaitPresent(ctx context.Context) error {
	f := m.follower
	ctx, cancel := clienthooks.WithTimeout(ctx, f.client)
	defer cancel()
	if err := f.barrier.Wait(ctx); err != nil {
		return err
	}
	wanted, _ := f.currentDraft()
	for s := m.state.Load(); s.serial < wanted.serial; s = m.state.Load() {
		wake.Up(f.hurry)
		select {
		case <-s.replaced:
		case <-ctx.Done():
			err := &client.Error{Op: "watch", Kind: client.ErrTimeout, Err: errHeldBack}
			if errors.Is(ctx.Err(), context.Canceled) {
				err.Kind = client.ErrCanceled
			}
			return err
		}
	}
	return nil
}

// Update tells a loop over [Mirror.Updates] what has happened since its previous iteration.
type Update struct {
	Snapshot Snapshot
	Changes  []Change // the differences from the previous Snapshot, in key order
	Stale    error    // why Snapshot may be stale, as in [Mirror.Err], or nil
}

// Updates returns an iterator that yields whenever the contents have changed, or the mirror has become
// stale or current. The first Update follows the first listing and has every key as a creation. After a
// new listing, only the keys that differ are reported.
//
// Nothing is queued for a slow loop: its next Update combines all changes since the previous one. Any
// number of loops may run at the same time. An error ends the iteration when ctx ends or the mirror
// stops.
func (m *Mirror) Updates(ctx context.Context) iter.Seq2[Update, error] {
	return func(yield func(Update, error) bool) {
		for seen := new(state); ctx.Err() == nil; {
			s := m.state.Load()
			u := Update{Snapshot: s.snapshot, Changes: s.snapshot.changesSince(seen.snapshot), Stale: s.err}
			stopped := errors.Is(s.err, ErrStopped)
			flipped := !stopped && (s.err == nil) != (seen.err == nil)
			if s.loaded && (!seen.loaded || flipped || len(u.Changes) > 0) && !yield(u, nil) {
				return
			}
			if stopped {
				yield(Update{}, s.err)
				return
			}
			seen = s
			select {
			case <-s.replaced:
			case <-ctx.Done():
			}
		}
		yield(Update{}, ctx.Err())
	}
}
