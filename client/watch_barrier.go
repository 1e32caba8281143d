package client

import (
	"cmp"
	"context"
	"errors"
	"sync"
)

// Barrier lets other goroutines wait until the loop of a watch is current. Pass it to one watch at a
// time with [WithBarrier]. It is safe for concurrent use.
type Barrier struct {
	client *Client

	mu       sync.Mutex
	watch    *watch        // the latest, which may have ended
	replaced chan struct{} // closed when there is a newer one
}

// NewBarrier returns a Barrier that has no watch yet.
func (c *Client) NewBarrier() *Barrier { return &Barrier{client: c, replaced: make(chan struct{})} }

// WithBarrier makes [Barrier.Wait] wait for this watch, in place of any earlier one.
func WithBarrier(b *Barrier) WatchOption { return watchOption(func(c *watchConfig) { c.barrier = b }) }

var (
	errNoWatch    = errors.New("no watch with this barrier is running")
	errNotReached = errors.New("the watch has not caught up: a shard is unavailable, or the loop is slow or is itself waiting for the barrier")
)

// Wait returns nil once the body of the watch's loop has finished with every write that was
// acknowledged, to any client, before the call. That includes all parts of a cross-shard transaction.
// Do not call it from that loop, which would wait for itself.
//
// Wait needs a quorum in every watched shard, and briefly counts as one more watch. If no watch is
// running, it waits for the next. The client's timeout applies unless ctx has a deadline.
func (b *Barrier) Wait(ctx context.Context) error {
	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, b.client.cfg.timeout)
		defer cancel()
	}
	for {
		b.mu.Lock()
		w, replaced := b.watch, b.replaced
		b.mu.Unlock()
		var result <-chan struct{}
		var round *syncRound
		if w != nil {
			round = w.joinRound()
			result = round.done
		}
		select {
		case <-result:
			return round.err
		case <-replaced:
		case <-ctx.Done():
			return &Error{Op: verbWatch.String(), Kind: endKind(ctx.Err()), Err: whyNotCurrent(w)}
		case <-b.client.closing:
			return watchError(ErrClosed)
		}
	}
}

func (b *Barrier) attach(w *watch) {
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.replaced)
	b.watch, b.replaced = w, make(chan struct{})
}

// syncRound is one wait for the present, shared by the calls that came before it began. If the watch
// ends first, it is never done.
type syncRound struct {
	done chan struct{}
	err  error
}

// syncRounds runs one round at a time, which bounds what callers cost the nodes and the queue. The
// lock of the watch guards it.
type syncRounds struct {
	next    *syncRound // nil if nobody has asked for it
	running bool
	stall   error // what has delayed the running round
}

func (w *watch) joinRound() *syncRound {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.rounds.next == nil {
		w.rounds.next = &syncRound{done: make(chan struct{})}
	}
	if !w.rounds.running {
		w.rounds.running = true
		w.spawnLocked(w.runRounds)
	}
	return w.rounds.next
}

func (w *watch) beginRound() *syncRound {
	w.mu.Lock()
	defer w.mu.Unlock()
	round := w.rounds.next
	w.rounds = syncRounds{running: round != nil} // WH8: a later call needs a later present
	return round
}

func (w *watch) runRounds() {
	for round := w.beginRound(); round != nil; round = w.beginRound() {
		present, err := w.findPresent(func(stall error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.rounds.stall = stall
		})
		if err == nil {
			// Under the same lock, so that no Reset begins in between.
			reached := make(chan struct{})
			marker := delivery{reached: func() { close(reached) }}
			if w.progressAtBarrier {
				marker.kind, marker.arc = Progress, w.span()
			}
			w.whenQueued(present, func() { w.pushLocked(marker) })
			if !w.await(reached) {
				return
			}
		} else if w.ctx.Err() != nil {
			return
		}
		round.err = err
		close(round.done)
	}
}

func whyNotCurrent(w *watch) error {
	if w == nil || w.ctx.Err() != nil {
		return errNoWatch
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.rounds.stall, errNotReached)
}
