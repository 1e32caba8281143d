package client

import (
	"context"
	"errors"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/shardmap"
)

// This file runs the function of a View on kept snapshots after a conflict (ADR 0104).

// View is like [Client.Update] for a function that only reads. When it returns the function's result,
// all keys and ranges that the last run has read were as it saw them at one moment during the call.
// A write fails with [ErrInvalid]. View accepts [WithSession] and [Explain].
//
// If the keys change during a run, the next one reads from snapshots. Writers may wait while those are
// opened, but not while the function runs. It can then take up to five minutes.
// Such a run sees an expired key that had not been removed yet. Snapshots require cluster version 7
// (release 0.7.0).
//
// A deadline should allow for two runs. Without one, the client's timeout bounds each read and the waits
// between the runs, and the first four runs do not count toward it.
func (c *Client) View(ctx context.Context, fn func(tx *Tx) error, opts ...ReadOption) error {
	asRead := writeOption(func(p *params) {
		for _, opt := range opts {
			opt.read(p)
		}
	})
	return c.transact(ctx, verbView, fn, []WriteOption{asRead})
}

const (
	freeViewRuns = 4
	// missesBeforeWidening is how many runs on snapshots may fail before the keys between their reads are checked too.
	missesBeforeWidening = 2
	// maxUnreadWait bounds the wait for shards that the last run has not read, which may have no quorum.
	maxUnreadWait = 2 * time.Second
	// After a failed wait, the runs do without snapshots for unreadPauseFactor times as long.
	unreadPauseFactor = 4
)

// moment is the snapshots of one run.
type moment struct {
	token   Token
	checked keyrange.Set       // ranges that are known to show it
	window  []*kvv1.ArcVersion // with which other ranges are checked
}

// viewState is what the runs of a View know about its snapshots.
type viewState struct {
	moment     *moment        // of the next or the current run
	slots      []shardmap.Arc // of the last one
	misses     int
	mayNotSpan bool // the user may not read the keys between the reads
	notKept    bool // a node could not keep its snapshot

	unreadErr error   // why the last snapshots that included unread shards have failed
	retryAt   instant // when snapshots are tried again after that
}

// wantsMoment leaves a first conflict on single keys to the prefetch, which needs no hold.
func (u *update) wantsMoment() bool {
	return u.verb == verbView && u.client.keepsSnapshots() && (u.scanned() || u.conflicts > 1) && u.client.now() >= u.retryAt
}

// openMoment opens snapshots until the reads of the last run pass a check on them.
func (u *update) openMoment(ctx context.Context) error {
	defer u.releaseHold()
	reads := u.last.selections()
	slotsRead := slotCount(u.client.shardsOf(reads))
	spans := u.misses >= missesBeforeWidening && !u.mayNotSpan
	if spans {
		reads = []Keys{spanOf(reads)}
	}
	needed := u.client.shardsOf(reads)
	if _, beyond := divideSlots(needed, u.slots); u.misses == 0 {
		u.slots = needed
	} else if len(beyond) > 0 { // its keys depend on the data
		u.slots = []shardmap.Arc{{To: shardmap.Slots}}
	}
	try, includesUnread := u.tryMoment, slotCount(u.slots) > slotsRead
	if includesUnread {
		try = u.tryMomentBriefly
	}
	u.notKept, u.unreadErr = false, nil
	for failures := 0; u.moment == nil && !u.notKept; failures++ {
		if failures >= failuresBeforeHold {
			u.awaitHold(ctx, reads)
		}
		err := try(ctx, reads)
		if u.held {
			u.releaseHold()
		}
		if spans && errors.Is(err, ErrDenied) {
			u.mayNotSpan = true
			return u.openMoment(ctx)
		}
		if includesUnread && err != nil && ctx.Err() == nil {
			u.unreadErr, u.retryAt = err, u.client.now()+unreadPauseFactor*u.unreadWait()
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// spanOf returns the smallest range that has all the keys.
func spanOf(all []Keys) Keys {
	from, to := all[0].from, all[0].to
	for _, k := range all {
		from, to = min(from, k.from), keyrange.LaterEnd(to, k.to)
	}
	if !slices.ContainsFunc(all, func(k Keys) bool { return k.arc() != all[0].arc() }) {
		return Range(from, to).InSlots(all[0].arc())
	}
	return Range(from, to)
}

func (u *update) unreadWait() time.Duration { return min(u.timeout/4, maxUnreadWait) }

func (u *update) tryMomentBriefly(ctx context.Context, reads []Keys) error {
	ctx, cancel := context.WithTimeout(ctx, u.unreadWait())
	defer cancel()
	return u.tryMoment(ctx, reads)
}

func (u *update) tryMoment(ctx context.Context, reads []Keys) error {
	slots := u.slots
	token, err := u.openSnapshots(ctx, reads[0], slots)
	defer func() {
		if u.moment == nil {
			u.client.releaseSnapshots(ctx, token.kept)
		}
	}()
	kept := 0
	for _, k := range token.kept {
		kept += slotCount(k.slots)
	}
	if u.notKept = err == nil && kept < slotCount(slots); err != nil || u.notKept {
		return err
	}
	req, ranges := &kvv1.CheckRequest{WindowSlots: arcsToProto(slots)}, make([]keyrange.Range, len(reads))
	for i, k := range reads {
		req.Ranges, ranges[i] = append(req.Ranges, k.proto(token)), k.asRange()
	}
	result, err := u.client.check(ctx, u.verb, req)
	if result.GetVerdict() == verdictUnchanged {
		u.moment, u.prefetch = &moment{token: token, checked: keyrange.NewSet(ranges), window: result.Window}, nil
	}
	return err
}

// shardsOf returns the slots of the shards that have the keys, so that a View needs no others.
func (c *Client) shardsOf(all []Keys) (slots []shardmap.Arc) {
	for _, k := range all {
		slots = append(slots, k.arc())
		if r := c.topology.lookup(k.arc().From); r != nil {
			slots = append(slots, r.record.Arc)
		}
	}
	return keyrange.Union(slots)
}

// openSnapshots scans the first key of a range that the user may read. It returns a token even with an error.
func (u *update) openSnapshots(ctx context.Context, permitted Keys, slots []shardmap.Arc) (Token, error) {
	s := &scan{client: u.client, verb: u.verb, keys: Keys{from: permitted.from, to: permitted.to}, ranges: true, order: kvv1.ScanOrder_SCAN_ORDER_KEY}
	s.ctx, s.cancel = context.WithCancel(ctx)
	defer s.cancel()
	s.report, s.forCheck, s.keysOnly, s.limit, s.keep = new(ScanReport), true, true, 1, kvv1.Keep_KEEP_ALL_KEYS
	s.session, s.pending = u.session, s.keptSources(slots)
	err := s.merge(func(Item, error) bool { return false })
	if s.position.kept = s.kept; err == errStop {
		err = nil
	}
	return s.position, err
}

// validateMoment checks what a run on snapshots has read beyond the ranges that were checked before it.
func (u *update) validateMoment(ctx context.Context, tx *Tx) (changed string, err error) {
	m := tx.moment
	req := &kvv1.CheckRequest{Window: m.window}
	add := func(k Keys) {
		if !m.checked.Covers(k.asRange()) {
			req.Ranges = append(req.Ranges, k.proto(m.token))
		}
	}
	for _, c := range tx.rangeConditions() {
		add(c.of.keys)
	}
	for key := range tx.reads {
		add(Key(key))
	}
	return u.findChanged(ctx, req)
}

func (u *update) releaseMoment(ctx context.Context) {
	if u.moment != nil {
		u.client.releaseSnapshots(ctx, u.moment.token.kept)
		u.moment = nil
		u.misses++
	}
}

// runFunction returns the context for the rest of the call, which may have a later deadline.
func (u *update) runFunction(ctx context.Context, tx *Tx, fn func(*Tx) error) (context.Context, error) {
	if _, bounded := u.caller.Deadline(); bounded || u.verb != verbView || u.conflicts >= freeViewRuns {
		return ctx, tx.run(fn)
	}
	deadline, _ := ctx.Deadline()
	left := time.Until(deadline)
	tx.ctx = u.caller
	err := tx.run(fn)
	ctx, cancel := context.WithTimeout(u.caller, left)
	u.ctx, u.cancels = ctx, append(u.cancels, cancel)
	return ctx, err
}
