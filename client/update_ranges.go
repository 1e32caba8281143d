package client

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/keyrange"
)

// This file validates the ranges that a run has scanned, and holds them after repeated conflicts.

// View is like [Client.Update] for a function that only reads. When it returns the function's result,
// all keys and ranges that the last run has read were as it saw them at one moment during the call.
// A write fails with [ErrInvalid]. View accepts [WithSession].
func (c *Client) View(ctx context.Context, fn func(tx *Tx) error, opts ...ReadOption) error {
	asRead := writeOption(func(p *params) {
		for _, opt := range opts {
			opt.read(p)
		}
	})
	return c.transact(ctx, verbView, fn, []WriteOption{asRead})
}

// rangeConditions leaves out the scans that failed before they had returned anything.
func (tx *Tx) rangeConditions() (conditions []Compare) {
	for _, s := range tx.scans {
		if !s.since.IsZero() {
			c := Unchanged(s.keys, s.since)
			c.key = s.name()
			conditions = append(conditions, c)
		}
	}
	return conditions
}

// name stands for the range in conflicts and in the client's turns.
func (s *txScan) name() string { return cmp.Or(s.selected.from, "\x00") }

// appendWrittenRanges adds the names of the ranges that the run has both read and written.
func (tx *Tx) appendWrittenRanges(names []string) []string {
	for _, s := range tx.scans {
		written := slices.ContainsFunc(tx.writes, func(op Op) bool { return s.keys.contains(op.key) })
		name := s.name()
		if s.selected.slots.Valid() { // workers that divide a range by slots cannot conflict
			name += " in slots " + s.selected.slots.String()
		}
		if written && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// validateRanges returns the start of a range that is not known to be unchanged.
func (u *update) validateRanges(ctx context.Context, tx *Tx) (changed string, err error) {
	conditions := tx.rangeConditions()
	if len(conditions) == 0 {
		return "", nil
	}
	ranges := make([]*kvv1.KeyRange, len(conditions))
	for i, c := range conditions {
		ranges[i] = c.of.keys.proto(c.of.since)
	}
	result, err := u.client.checkRanges(ctx, u.verb, ranges...)
	if err != nil || result.GetVerdict() == verdictUnchanged {
		return "", err
	}
	return conditions[result.GetRange()].key, nil
}

// awaitRanges takes the place of the pause before a run whose predecessor has scanned.
func (u *update) awaitRanges(ctx context.Context) error {
	if u.hold == nil {
		req := &kvv1.HoldRequest{Ranges: u.rangesToHold()}
		if u.verb == verbUpdate {
			req.Id = 1 + u.client.random.below(math.MaxUint64)
		}
		u.hold = u.client.requestHold(ctx, u.verb, req)
	}
	deadline, _ := ctx.Deadline() // a run without the hold would mostly disturb those whose turn it is
	u.held = u.client.awaitHold(ctx, u.hold, min(max(time.Until(deadline)/2, maxHoldWait), 5*maxHoldWait))
	return u.checkAlive(ctx)
}

// rangesToHold returns the whole selections, since the next run may read further, and as many keys as fit.
func (u *update) rangesToHold() (ranges []*kvv1.KeyRange) {
	for _, s := range u.scanned.scans {
		ranges = append(ranges, s.selected.proto(Token{}))
	}
	keys := slices.Sorted(maps.Keys(u.scanned.reads))
	if i := slices.Index(keys, u.lastChanged); i > 0 {
		keys[0], keys[i] = keys[i], keys[0]
	}
	for _, key := range keys[:min(len(keys), keyrange.MaxRanges-len(ranges))] {
		ranges = append(ranges, Key(key).proto(Token{}))
	}
	return ranges
}

func (u *update) releaseHold() {
	u.hold.release()
	u.hold, u.held = nil, false
}
