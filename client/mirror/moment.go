package mirror

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/backoff"
	"github.com/ringfort/ringfort/internal/clienthooks"
)

// This file decides when a draft may be published. The changes of several shards arrive in any order, so
// a draft can have half of a transaction, or a write without an earlier one. If a range check finds that
// no key has changed after the draft's position, the draft is what the keys held when that check began.

const (
	// failuresBeforeHold is how many checks fail before the writers have to wait, as in a scan.
	failuresBeforeHold = 2
	// maxHold is how long the nodes keep a hold.
	maxHold = time.Second

	// After a confirmation, a mirror rests for restFactor times as long as that took, so that a busy range
	// costs few checks. maxRest keeps a confirmation that an election has delayed from delaying the next.
	restFactor = 10
	maxRest    = 50 * time.Millisecond
	// A hold delays writers, so the rest after it is longer.
	holdRestFactor = 20
	maxHoldRest    = time.Second
)

// checkBackoff spaces out the checks once a hold has been requested.
var checkBackoff = backoff.Policy{First: 10 * time.Millisecond, Longest: 250 * time.Millisecond}

// errMerged asks for a new listing, because a watch keeps following the parts of a merged shard separately.
var errMerged = fmt.Errorf("%w: it lists its keys again, because their shards have merged", ErrBehind)

// draft is the keys with all changes that have arrived. Its size is limited like that of a snapshot, so
// holding changes back needs no queue.
type draft struct {
	snapshot Snapshot
	position client.Token
	serial   uint64 // counts the listings and the changes
}

// catchUp returns nil once the published snapshot has every write that was acknowledged before the call.
func (m *monitor) catchUp(ctx context.Context) error {
	for tries := 1; ; tries++ {
		// The barrier also updates the position in the other shards, which leaves the check little history to read.
		if err := m.follower.barrier.Wait(ctx); err != nil {
			return err
		}
		err := m.confirm(ctx)
		if isOutdated(err) && tries >= failuresBeforeHold {
			err = m.confirmUnderHold(ctx)
		}
		if !isOutdated(err) {
			return err
		}
		if tries >= failuresBeforeHold {
			await(ctx, m.follower.hurry, checkBackoff.Jittered(tries-failuresBeforeHold+1, rand.Uint64N))
		}
	}
}

// isOutdated reports whether a check has failed that can pass with a later draft.
func isOutdated(err error) bool {
	return errors.Is(err, client.ErrChanged) || errors.Is(err, client.ErrCompacted)
}

// confirm publishes the draft if it is the present state of the keys (WH11).
func (m *monitor) confirm(ctx context.Context) error {
	f := m.follower
	d, heldBack := f.currentDraft()
	if !heldBack {
		return nil
	}
	if err := clienthooks.CheckUnchanged(ctx, f.client, f.keys, d.position); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.showLocked(d)
	return nil
}

// confirmUnderHold makes the writers wait until their earlier changes have arrived and a check has passed.
func (m *monitor) confirmUnderHold(ctx context.Context) error {
	granted, release := clienthooks.Hold(ctx, m.follower.client, m.follower.keys)
	defer release()
	// A hold can wait long for its budget or for a silent node, and a check may pass without it.
	for tries := 1; !await(ctx, granted, checkBackoff.Pause(tries)); tries++ {
		if err := m.confirm(ctx); !errors.Is(err, client.ErrChanged) || ctx.Err() != nil {
			return err
		}
	}
	began := time.Now()
	defer func() { m.held += time.Since(began) }()
	for {
		err := m.confirm(ctx)
		left := maxHold - time.Since(began)
		if !errors.Is(err, client.ErrChanged) || left <= 0 || !await(ctx, m.arrived, left) {
			return err
		}
	}
}

// rest follows a confirmation that has taken some time. A call of Sync ends it early.
func (m *monitor) rest(ctx context.Context, took time.Duration) {
	d := max(min(restFactor*took, maxRest), min(holdRestFactor*m.held, maxHoldRest))
	m.held = 0
	await(ctx, m.follower.hurry, d)
}

// await waits for a signal, and reports whether it has come within the limit and before the end of ctx.
func await(ctx context.Context, signal <-chan struct{}, limit time.Duration) bool {
	select {
	case <-signal:
		return true
	case <-time.After(limit):
	case <-ctx.Done():
	}
	return false
}

// inOneShard reports whether one shard has all the keys, as far as the client knows.
func (f *follower) inOneShard(ctx context.Context) bool {
	for _, shard := range clienthooks.ShardSlots(ctx, f.client) {
		if shard.Contains(f.slots.From) {
			return shard.To >= f.slots.To
		}
	}
	return false
}

// currentDraft also reports whether the draft has changes that are not published.
func (f *follower) currentDraft() (d draft, heldBack bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.draft, f.draft.serial > f.state.serial
}

// showLocked publishes a draft, unless a later one has been published.
func (f *follower) showLocked(d draft) {
	if d.serial <= f.state.serial {
		return
	}
	f.state.snapshot, f.state.serial = d.snapshot, d.serial
	f.publish(f.state)
}
