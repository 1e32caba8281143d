package mirror

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/shardmap"
)

// The pause before a new listing doubles between these bounds while attempts keep failing.
const (
	minPause = 100 * time.Millisecond
	maxPause = 10 * time.Second
)

// follower is the goroutine that keeps a mirror current.
type follower struct {
	client   *client.Client
	keys     client.Keys
	maxBytes int64
	publish  func(state)

	state    state
	position client.Token // of state.snapshot
}

// run returns the reason why the mirror cannot continue.
func (f *follower) run(ctx context.Context) error {
	for pause := minPause; ctx.Err() == nil; pause = min(2*pause, maxPause) {
		err := f.list(ctx)
		if err == nil {
			listed := time.Now()
			if err = f.follow(ctx); time.Since(listed) > maxPause {
				pause = minPause
			}
		}
		if !temporary(err) {
			return err
		}
		f.setErr(err)
		f.pause(ctx, pause/2+rand.N(pause/2))
	}
	return ctx.Err()
}

// temporary reports whether a later listing and watch may succeed after err.
func temporary(err error) bool {
	var e *client.Error
	if !errors.As(err, &e) {
		return err == errResumed
	}
	switch e.Kind {
	case client.ErrUnavailable, client.ErrTimeout, client.ErrOverloaded, client.ErrCompacted, client.ErrNotInitialized:
		return true
	case client.ErrInvalid: // a shard that has lost writes rejects a position from before the loss
		return e.Op == "watch" && e.Shard != 0
	}
	return false
}

// pause waits, and meanwhile follows the shards that are available: a listing needs all of them.
func (f *follower) pause(ctx context.Context, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	if f.state.loaded {
		_ = f.follow(ctx) // the next listing runs into any error that lasts
	}
	<-ctx.Done()
}

// errResumed rejects a listing that was read from two snapshots of a shard, and so may have half of a
// transaction.
var errResumed = errors.New("the listing of the keys was interrupted")

// list replaces the copy with the current keys.
func (f *follower) list(ctx context.Context) error {
	err := f.scan(ctx, client.ByKey())
	if err == errResumed { // with many shards, a scan by key may resume even without a fault
		err = f.scan(ctx, client.BySlot())
	}
	return err
}

func (f *follower) scan(ctx context.Context, order client.ScanOption) error {
	var next Snapshot
	var report client.ScanReport
	for item, err := range f.client.Scan(ctx, f.keys, order, client.AnyType(), client.WithReport(&report)) {
		if err != nil {
			return err
		}
		next.put(item)
		if err := f.checkSize(next); err != nil {
			return err
		}
	}
	if report.Resumed > 0 {
		return errResumed
	}
	f.state, f.position = state{snapshot: next, loaded: true}, report.Token()
	f.publish(f.state)
	return nil
}

// follow applies changes until the watch fails. A copy that was stale at the start stays so, because
// a watch does not report that it has reached all shards.
func (f *follower) follow(ctx context.Context) error {
	opts := []client.WatchOption{client.From(f.position), client.AnyType()}
	if f.state.err == nil {
		opts = append(opts, client.WithStalls())
	}
	stalled := make(stalls)
	for ch, err := range f.client.Watch(ctx, f.keys, opts...) {
		if err == nil && ch.Kind == client.ChangeSet {
			if err := f.apply(&ch); err != nil {
				return err
			}
		}
		if !ch.Token.IsZero() {
			f.position = ch.Token
		}
		if err != nil {
			return err
		}
		if ch.Kind == client.Stalled || ch.Kind == client.Resumed {
			f.setErr(stalled.note(&ch))
		}
	}
	panic("unreachable: a watch ends only with an error")
}

// apply publishes the changes of one write together.
func (f *follower) apply(ch *client.Changes) error {
	next := f.state.snapshot
	for _, e := range ch.Events {
		next.apply(e, ch.Version)
	}
	if err := f.checkSize(next); err != nil {
		return err
	}
	f.state.snapshot = next
	f.publish(f.state)
	return nil
}

func (f *follower) checkSize(s Snapshot) error {
	if s.bytes <= f.maxBytes {
		return nil
	}
	return fmt.Errorf("%w: %d keys take %d bytes, and the limit is %d; mirror fewer keys or raise mirror.WithMaxBytes",
		ErrTooLarge, s.len, s.bytes, f.maxBytes)
}

func (f *follower) setErr(err error) {
	f.state.err = err
	f.publish(f.state)
}

// stalls has the cause for each slot that the watch cannot reach.
type stalls map[shardmap.Slot]error

// note records a Stalled or Resumed notification, and returns the cause of a stall that remains.
func (s stalls) note(ch *client.Changes) error {
	for slot := ch.Slots().From; slot < ch.Slots().To; slot++ {
		if ch.Kind == client.Stalled {
			s[slot] = ch.Err
		} else {
			delete(s, slot)
		}
	}
	for _, err := range s {
		return err
	}
	return nil
}
