package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/shardmap"
)

// This file runs a function on kept snapshots, where no writer can end its reads (docs/design/snapshots.md). A View then
// succeeds. An Update gets as far as its commit, and so learns which keys it must keep other writers from.

const (
	// missesBeforeWidening is how many runs on snapshots may fail before the keys between their reads are checked too.
	missesBeforeWidening = 2
	// maxUnreadWait bounds the wait for shards that the last run has not read, which may have no quorum.
	maxUnreadWait = 2 * time.Second
	// After a failed wait, the runs do without snapshots for unreadPauseFactor times as long.
	unreadPauseFactor = 4
)

// runSnapshots is what a call knows about the snapshots of its runs.
type runSnapshots struct {
	moment     *moment        // of the next or the current run
	slots      []shardmap.Arc // of the last one
	misses     int
	mayNotSpan bool  // the user may not read the keys between the reads
	notKept    error // why a node could not keep its snapshot

	unreadErr error   // why the last snapshots that included unread shards have failed
	retryAt   instant // when snapshots are tried again after that
}

// trySnapshots opens snapshots if they are the remedy for the last run, and otherwise chooses another.
func (r *runner) trySnapshots(ctx context.Context) (err error) {
	if chooseRemedy(r.facts) == remedySnapshots {
		err = r.openMoment(ctx)
		r.facts.snapshots = r.moment != nil
	}
	r.remedy = chooseRemedy(r.facts)
	return err
}

// adviseOnSnapshots says why the last run has had no snapshots, or returns "".
func (r *runner) adviseOnSnapshots() string {
	switch {
	case r.unreadErr != nil:
		return fmt.Sprintf("its keys vary, and snapshots of further shards could not be opened: %v", r.unreadErr)
	case r.notKept != nil:
		return fmt.Sprintf("it had to run without snapshots, because %v", r.notKept)
	}
	return ""
}

// openMoment opens snapshots until the reads of the last run pass a check on them.
func (r *runner) openMoment(ctx context.Context) error {
	defer r.hold.release()
	reads := r.expectedReads()
	slotsRead := slotCount(r.client.shardsOf(selectionsOf(r.last)))
	spans := (r.misses >= missesBeforeWidening || r.facts.long) && !r.mayNotSpan
	switch {
	case spans && r.misses >= missesBeforeWidening:
		reads = []Keys{spanOf(reads, r.misses > missesBeforeWidening)}
	case spans:
		reads = spansByPrefix(reads)
	}
	needed := r.client.shardsOf(reads)
	if _, beyond := divideSlots(needed, r.slots); r.misses == 0 {
		r.slots = needed
	} else if len(beyond) > 0 { // its keys depend on the data
		r.slots = []shardmap.Arc{{To: shardmap.Slots}}
	}
	o := opening{client: r.client, verb: r.verb, session: r.session, ranges: reads, slots: r.slots, window: true}
	includesUnread := slotCount(r.slots) > slotsRead
	for failures := 0; ; failures++ {
		if failures >= failuresBeforeHold {
			if err := r.awaitHold(ctx, reads); err != nil {
				return err
			}
		}
		err := r.tryMoment(ctx, &o, includesUnread)
		r.hold.releaseIfGranted()
		if ctx.Err() == nil { // an attempt that the call's end has interrupted does not explain the failure
			r.notKept, r.unreadErr = nil, nil
		}
		notKept, refused := errors.AsType[*notKeptError](err)
		switch {
		case errors.Is(err, errRangeChanged):
		case refused:
			r.notKept = notKept
			return nil
		case spans && errors.Is(err, ErrDenied):
			r.mayNotSpan = true
			return r.openMoment(ctx)
		case includesUnread && err != nil && ctx.Err() == nil:
			r.unreadErr, r.retryAt = err, r.client.now()+unreadPauseFactor*r.unreadWait()
			return nil
		default:
			return err
		}
	}
}

func (r *runner) tryMoment(ctx context.Context, o *opening, briefly bool) (err error) {
	if briefly {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, r.unreadWait())
		defer cancel()
	}
	r.moment, err = o.try(ctx)
	return err
}

// spansByPrefix widens the keys that share the first part of their names to all their siblings. One span
// of them all could cover the whole database, and make every writer wait.
func spansByPrefix(all []Keys) (spans []Keys) {
	groups := make(map[string][]Keys)
	for _, k := range all {
		first := k.from[:max(strings.IndexAny(k.from, "/:}0123456789"), 0)]
		groups[first] = append(groups[first], k)
	}
	for _, first := range slices.Sorted(maps.Keys(groups)) {
		group := groups[first]
		if first == "" || len(group) == 1 {
			spans = append(spans, group...)
			continue
		}
		span := spanOf(group, true)
		if !strings.HasPrefix(span.from, first) {
			span = Prefix(first)
		}
		spans = append(spans, span)
	}
	return spans
}

// spanOf returns the smallest range that has all the keys. With siblings, it has all that share their prefix,
// because a function that reads keys in order never gets to those that it has yet to name.
func spanOf(all []Keys, siblings bool) Keys {
	from, to := all[0].from, all[0].to
	for _, k := range all {
		from, to = min(from, k.from), keyrange.LaterEnd(to, k.to)
	}
	if siblings {
		shared := 0
		for shared < min(len(from), len(to)) && from[shared] == to[shared] {
			shared++
		}
		from = from[:strings.LastIndexAny(from[:shared], "/:}")+1]
		to = database.PrefixEnd(from)
	}
	if !slices.ContainsFunc(all, func(k Keys) bool { return k.arc() != all[0].arc() }) {
		return Range(from, to).InSlots(all[0].arc())
	}
	return Range(from, to)
}

func (r *runner) unreadWait() time.Duration { return min(r.timeout/4, maxUnreadWait) }

func (r *runner) releaseMoment(ctx context.Context) {
	if r.moment != nil {
		r.moment.release(ctx, r.client)
		r.moment = nil
		r.misses++
	}
}

// readMoment reads keys from the run's snapshots.
func (tx *Tx) readMoment(ctx context.Context, keys []string) ([]Item, error) {
	return keptReader{client: tx.rounds.client, verb: tx.rounds.verb, at: tx.moment.token, maxSilence: tx.silenceTimeout()}.read(ctx, keys)
}

// silenceTimeout leaves a function the time to run again on other nodes.
func (tx *Tx) silenceTimeout() time.Duration {
	left := tx.rounds.client.cfg.timeout
	if deadline, ok := tx.ctx.Deadline(); ok {
		left = time.Until(deadline)
	}
	return max(min(left/4, viewSilenceTimeout), time.Nanosecond)
}

// checkOnMoment checks keys of a run on snapshots, unless that was done before the run.
func (tx *Tx) checkOnMoment(ctx context.Context, selections []Keys) (finding, error) {
	m := tx.moment
	var unchecked []txScan
	for _, k := range selections {
		if !m.checked.Covers(k.asRange()) {
			unchecked = append(unchecked, scanOf(k, m.token))
		}
	}
	return tx.rounds.findChangedRange(ctx, unchecked, m.window)
}
