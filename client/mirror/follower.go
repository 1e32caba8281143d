package mirror

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/client/internal/clienterr"
	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/shardmap"
)

// listBackoff spaces out the listings while attempts keep failing.
var listBackoff = backoff.Policy{First: 100 * time.Millisecond, Longest: 10 * time.Second}

// replayPause is how long a mirror that was too far behind only tries to list its keys. Another replay
// could fill a slow connection, and make every listing time out.
const replayPause = time.Minute

// minBacklog is how many bytes of late changes even a small mirror replays before it lists its keys again.
const minBacklog = 1 << 20

// follower is the goroutine that keeps a mirror current.
type follower struct {
	client    *client.Client
	keys      client.Keys
	slots     shardmap.Arc // in which the keys can lie
	maxBytes  int64
	piecewise bool
	barrier   *client.Barrier
	hurry     chan struct{} // a call of Sync waits for the draft
	publish   func(state)
	gaveUp    time.Time // when it was last too far behind

	mu    sync.Mutex
	state state // a monitor changes it too
	draft draft // only this goroutine changes it
}

// run returns the reason why the mirror cannot continue.
func (f *follower) run(ctx context.Context) error {
	for failures := 1; ctx.Err() == nil; failures++ {
		began := time.Now()
		err := f.list(ctx)
		if err == nil {
			listed := time.Now()
			err = f.followAndMonitor(ctx, listed.Sub(began))
			if time.Since(listed) > listBackoff.Longest {
				failures = 1
			}
			if errors.Is(err, ErrBehind) || errors.Is(err, client.ErrCompacted) {
				f.gaveUp = time.Now()
			}
		}
		if !temporary(err) && !f.onlyDemoted(ctx, err) {
			return err
		}
		f.setErr(err)
		f.pause(ctx, listBackoff.Jittered(failures, rand.Uint64N))
	}
	return ctx.Err()
}

// temporary reports whether a later listing and watch may succeed after err.
func temporary(err error) bool {
	var e *client.Error
	if !errors.As(err, &e) {
		return err == errResumed || errors.Is(err, ErrBehind)
	}
	// A shard that has lost writes rejects a position from before the loss.
	lostWrites := e.Kind == client.ErrInvalid && e.Op == "watch" && e.Shard != 0
	return clienterr.IsOutage(err) || isOutdated(err) || lostWrites
}

// onlyDemoted reports whether a cluster that has refused a listing may serve again. Its watches then wait.
func (f *follower) onlyDemoted(ctx context.Context, err error) bool {
	if !errors.Is(err, client.ErrWrongCluster) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, listBackoff.Longest)
	defer cancel()
	for _, err = range f.client.Watch(ctx, f.keys, client.FromNow(), client.AnyType()) {
		break
	}
	return !errors.Is(err, client.ErrWrongCluster)
}

// pause waits, and meanwhile publishes the changes that need no check: a watch can work while listings fail.
func (f *follower) pause(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	if f.state.loaded && time.Since(f.gaveUp) > replayPause {
		_ = f.follow(ctx, func(*client.Changes) {}) // the next listing runs into any error that lasts
	}
	<-ctx.Done()
}

// errResumed rejects a piecewise listing that was read from two snapshots of a shard, and so may have half of a
// transaction.
var errResumed = errors.New("the listing of the keys was interrupted")

// list replaces the copy with the current keys.
func (f *follower) list(ctx context.Context) error {
	err := f.scan(ctx, client.ByKey())
	if err == errResumed || errors.Is(err, client.ErrChanged) { // with many shards, a scan by key may resume even without a fault
		err = f.scan(ctx, client.BySlot())
	}
	return err
}

func (f *follower) scan(ctx context.Context, order client.ScanOption) error {
	began := time.Now()
	var next Snapshot
	var report client.ScanReport
	opts := []client.ScanOption{order, client.AnyType(), client.WithReport(&report)}
	if f.piecewise {
		opts = append(opts, client.Piecewise())
	}
	for item, err := range f.client.Scan(ctx, f.keys, opts...) {
		if err != nil {
			return err
		}
		next.put(item)
		if err := f.checkSize(next); err != nil {
			return err
		}
	}
	if f.piecewise && report.Resumed > 0 {
		return errResumed
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.draft = draft{snapshot: next, position: report.Token(), serial: f.draft.serial + 1}
	f.state.loaded, f.state.err = true, nil
	if time.Since(began) > maxLag {
		f.state.err = ErrBehind
	}
	f.showLocked(f.draft)
	return nil
}

// followAndMonitor follows a new listing until the watch fails or another listing would be faster.
func (f *follower) followAndMonitor(ctx context.Context, listingTime time.Duration) error {
	ctx, stop := context.WithCancelCause(ctx)
	m := newMonitor(f, listingTime)
	var monitoring sync.WaitGroup
	defer monitoring.Wait()
	monitoring.Go(func() { stop(m.run(ctx)) })
	stop(f.follow(ctx, m.note, client.WithStalls(), client.MaxBacklog(max(minBacklog, f.draft.snapshot.bytes))))
	return context.Cause(ctx)
}

// follow applies changes until the watch fails, and passes each notification to note.
func (f *follower) follow(ctx context.Context, note func(*client.Changes), opts ...client.WatchOption) error {
	opts = append(opts, client.From(f.draft.position), client.AnyType(), client.WithBarrier(f.barrier),
		clienthooks.WithProgressAtBarrier().(client.WatchOption))
	for ch, err := range f.client.Watch(ctx, f.keys, opts...) {
		if err := f.apply(&ch); err != nil {
			return err
		}
		if err != nil {
			return err
		}
		note(&ch)
	}
	panic("unreachable: a watch ends only with an error")
}

// apply advances the draft past a notification, and publishes it if it needs no check.
func (f *follower) apply(ch *client.Changes) error {
	next, changed := f.draft, ch.Kind == client.ChangeSet
	if !ch.Token.IsZero() {
		next.position = ch.Token
	}
	if changed {
		next.serial++
	}
	for _, e := range ch.Events {
		next.snapshot.apply(e, ch.Version)
	}
	if err := f.checkSize(next.snapshot); err != nil {
		if f.needsCheck(ch) { // a delete in another shard may be on its way, so a listing has to decide
			return fmt.Errorf("%w: %v", ErrBehind, err)
		}
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.draft = next
	if changed && !f.needsCheck(ch) {
		f.showLocked(next)
	}
	return nil
}

// needsCheck reports whether a change may lead to a state that never existed (WH11). It cannot if it
// comes from a shard that has all the keys.
func (f *follower) needsCheck(ch *client.Changes) bool {
	return !f.piecewise && ch.Slots() != f.slots
}

func (f *follower) checkSize(s Snapshot) error {
	if s.bytes <= f.maxBytes {
		return nil
	}
	return fmt.Errorf("%w: %d keys take %d bytes, and the limit is %d; mirror fewer keys or raise mirror.WithMaxBytes",
		ErrTooLarge, s.len, s.bytes, f.maxBytes)
}

func (f *follower) setErr(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.state.err = err
	f.publish(f.state)
}
