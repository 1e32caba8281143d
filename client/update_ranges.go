package client

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/keyrange"
)

// This file validates the ranges that a run has scanned, and holds them after repeated conflicts.

// rangeConditions leaves out repeated scans, and those that failed before they had returned anything.
func (tx *Tx) rangeConditions() (conditions []Compare) {
	seen := make(map[Keys]bool)
	for _, s := range tx.scans {
		if !s.since.IsZero() && !seen[s.keys] { // the first has the oldest position
			seen[s.keys] = true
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
		if written && len(names) < maxTurnKeys+keyrange.FewRanges && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// validateRanges returns the start of a range that is not known to be unchanged.
func (u *update) validateRanges(ctx context.Context, tx *Tx) (changed string, err error) {
	req := new(kvv1.CheckRequest)
	for _, c := range tx.rangeConditions() {
		req.Ranges = append(req.Ranges, c.of.keys.proto(c.of.since))
	}
	return u.findChanged(ctx, req)
}

func (u *update) findChanged(ctx context.Context, req *kvv1.CheckRequest) (changed string, err error) {
	if len(req.Ranges) == 0 {
		return "", nil
	}
	result, err := u.client.check(ctx, u.verb, req)
	if err != nil || result.GetVerdict() == verdictUnchanged {
		return "", err
	}
	return cmp.Or(string(req.Ranges[result.GetRange()].From), "\x00"), nil
}

// selections returns all that the run has read, with the whole range of each scan, since the next run may read further.
func (tx *Tx) selections() (all []Keys) {
	seen := make(map[Keys]bool)
	for _, s := range tx.scans {
		if !s.since.IsZero() && !seen[s.selected] {
			all, seen[s.selected] = append(all, s.selected), true
		}
	}
	for _, key := range slices.Sorted(maps.Keys(tx.reads)) {
		all = append(all, Key(key))
	}
	return all
}

// awaitHold takes the place of a pause. It sets u.held if the next try is the one that uses the hold.
func (u *update) awaitHold(ctx context.Context, reads []Keys) {
	if u.hold == nil {
		u.hold = u.client.requestHold(ctx, u.verb, u.client.holdRequest(u.verb, reads, u.last.writes, u.lastChanged))
	}
	deadline, _ := ctx.Deadline() // a run without the hold would mostly disturb those whose turn it is
	u.held = u.client.awaitHold(ctx, u.hold, min(max(time.Until(deadline)/2, maxHoldWait), 5*maxHoldWait))
}

// tooSlow reports whether a hold or a reservation would end before the function does. It goes by two
// runs, because one may have met an election.
func (u *update) tooSlow() bool { return u.slowRuns >= 2 }

func (u *update) releaseHold() {
	u.hold.release()
	u.hold, u.held = nil, false
}
