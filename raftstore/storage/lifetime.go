package storage

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/kverr"
)

// ErrStopped is the error for a caller that [Engine.Acquire] has refused.
var ErrStopped = kverr.New(kverr.Closed, "raftstore: the store has stopped")

// Acquire keeps the databases open until Release, and returns false if they are closing. It is for
// calls that may outlast the replicas, such as those of peers.
func (e *Engine) Acquire() bool { return e.lateReads.TryRLock() }

// Release ends a successful Acquire.
func (e *Engine) Release() { e.lateReads.RUnlock() }

// Failed reports whether Fatal was called. Nothing may be acknowledged after that.
func (e *Engine) Failed() bool { return e.dead.Load() }

// Died returns a channel that Fatal closes.
func (e *Engine) Died() <-chan struct{} { return e.died }

// Stopping returns a channel that BeginStop closes.
func (e *Engine) Stopping() <-chan struct{} { return e.stopping }

// Context returns a context that both Fatal and BeginStop cancel.
func (e *Engine) Context() context.Context { return e.running }

// Fatal takes the node out of service for good (P10).
func (e *Engine) Fatal(err error) {
	if e.dead.CompareAndSwap(false, true) {
		close(e.died)
		e.cancel()
	}
	e.opts.Logger.Error("fatal storage error; the node must stop", "err", err)
	e.opts.Fatal(err)
}

// ReadFailed is told of an error of a client's read (P10). What is damaged is the
// inspector's business; a disk that answers with an error ends the process, since a
// leader that stays would go on failing while the others could serve.
func (e *Engine) ReadFailed(err error) {
	if err == nil || Damaged(err) || kverr.KindOf(err) == kverr.Format {
		return
	}
	e.Fatal(fmt.Errorf("raftstore: read the state database: %w", err))
}

// HaltIfDead keeps the calling goroutine, Raft's, from going on after Fatal has
// returned, as it does in tests: what it would do next must not be believed.
func (e *Engine) HaltIfDead() {
	if e.dead.Load() {
		<-e.stopping
		runtime.Goexit()
	}
}

// IsStopping reports whether BeginStop was called.
func (e *Engine) IsStopping() bool {
	select {
	case <-e.stopping:
		return true
	default:
		return false
	}
}

// Pause waits, or until the store is stopped.
func (e *Engine) Pause(d time.Duration) error {
	over := time.NewTimer(d)
	defer over.Stop()
	select {
	case <-over.C:
	case <-e.stopping:
	}
	return nil
}

// UntilStop returns a context that also ends when the store begins to stop.
func (e *Engine) UntilStop(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		select {
		case <-e.stopping:
			cancel()
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		cancel()
		watcher.Wait()
	}
}

// CloseLogOnFatal closes the log of a store that is dead or dies while its groups
// stop: raft waits for log writes that will never be answered, and closing the
// database ends the goroutines that wait.
func (e *Engine) CloseLogOnFatal(groupsStopped <-chan struct{}) {
	select {
	case <-e.died:
		e.LogCloseError(e.log.Close())
	case <-groupsStopped:
	}
}

// LogCloseError notes an error of a store that is dead already.
func (e *Engine) LogCloseError(err error) {
	if err != nil {
		e.opts.Logger.Warn("error while closing a failed store", "err", err)
	}
}

// BeginStop tells all background work to stop. The databases stay open.
func (e *Engine) BeginStop() {
	close(e.stopping)
	e.cancel()
}

// Drain ends all waits for disk space, and waits for the callers that have acquired the engine.
func (e *Engine) Drain() {
	e.space.Close()
	e.lateReads.Lock() // permanently
	e.state.Release()
}

// Close closes the databases of a drained engine. All iterators and snapshots must be closed.
func (e *Engine) Close() error {
	err := errors.Join(e.state.Close(), e.log.Close())
	e.history.Close()
	e.files.Unref()
	e.cache.Unref()
	return err
}
