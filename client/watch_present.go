package client

import (
	"context"
	"slices"
	"time"

	"github.com/ringfort/ringfort/internal/backoff"
)

// The present of a watch is the position at which another watch of its keys would start from now. It
// covers every acknowledged write, and stays valid through splits and merges like any token (docs/design/watches.md).

// pollBackoff spaces out the polls for positions.
var pollBackoff = backoff.Policy{First: 2 * time.Millisecond, Longest: 250 * time.Millisecond}

// UntilNow makes a watch end without an error once it has delivered every write that was acknowledged
// before it began. Use it with [From] or [Since]. The last notification is a [Progress] with the token
// from which another watch can continue.
func UntilNow() WatchOption { return watchOption(func(c *watchConfig) { c.untilNow = true }) }

// findBounds turns the options Since and UntilNow into positions.
func (w *watch) findBounds(ctx context.Context, yield func(Changes, error) bool) error {
	if w.since == nil && !w.untilNow {
		return nil
	}
	report := func(stall Changes) bool {
		if w.since == nil {
			stall.Token = w.start
		}
		return !w.stalls || yield(stall, nil)
	}
	now, err := w.runProbe(ctx, Token{}, report)
	if w.untilNow {
		w.until = now
	}
	if err != nil || w.since == nil {
		return err
	}
	return w.startSince(ctx, now, report)
}

// findPresent is for a watch that is running. It passes on the cause of each stall.
func (w *watch) findPresent(stalled func(error)) (Token, error) {
	present, err := w.runProbe(w.ctx, Token{}, func(ch Changes) bool {
		if ch.Err != nil {
			stalled(ch.Err)
		}
		return true
	})
	if err == nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.backlog.present = present
	}
	return present, err
}

// stopAtEnd ends a watch with UntilNow when it is complete.
func (w *watch) stopAtEnd() {
	w.whenQueued(w.until, func() {
		w.stopLocked(errStop)
		w.pushLocked(delivery{arc: w.span(), kind: Progress})
	})
}

// whenQueued calls then, under the lock of the watch, once every change up to goal is in the queue.
// It returns without doing so if the watch ends first.
func (w *watch) whenQueued(goal Token, then func()) {
	polls := 1
	timer := time.NewTimer(pollBackoff.Pause(polls))
	defer timer.Stop()
	for poll := true; ; {
		moved := w.checkGoal(goal, poll, then)
		if moved == nil {
			return
		}
		select {
		case <-moved:
			poll = false
		case <-timer.C: // KV.Watch has no polls, and its progress wakes nobody
			poll = true
			polls++
			timer.Reset(pollBackoff.Pause(polls))
		case <-w.ctx.Done():
			return
		case <-w.client.closing:
			return
		}
	}
}

// checkGoal is one step of whenQueued. It returns what to wait for, or nil after the last step.
func (w *watch) checkGoal(goal Token, poll bool, then func()) <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stopped {
		return nil
	}
	short := func(t *shardWatch) bool { return !t.reaches(goal) }
	if !slices.ContainsFunc(w.shards, short) {
		then()
		return nil
	}
	for _, t := range w.shards {
		if poll && t.leg != nil && t.leg.sub != nil && short(t) {
			t.leg.sub.Poll()
		}
	}
	if w.moved == nil {
		w.moved = make(chan struct{})
	}
	return w.moved
}

// reaches reports whether all changes up to goal are in the queue. A position that no node has accepted
// may be from lost writes, and half of a Reset is no position at all.
func (t *shardWatch) reaches(goal Token) bool {
	version := goal.most(t.arc)
	if t.version < version {
		t.follow()
	}
	return t.accepted && !t.incomplete && t.version >= version
}

// noteMovedLocked wakes those who wait for a goal.
func (w *watch) noteMovedLocked() {
	if w.moved != nil {
		close(w.moved)
		w.moved = nil
	}
}

// stopsBefore takes the shard watch off its leg if a version is past the end of UntilNow, so that
// a busy shard does not fill the queue while others catch up.
func (t *shardWatch) stopsBefore(version uint64) bool {
	w := t.watch
	if w.until.IsZero() || version <= w.until.most(t.arc) {
		return false
	}
	t.served(t.feed.Shard)
	t.progressTo(w.until.most(t.arc))
	t.leave()
	w.noteMovedLocked()
	return true
}
