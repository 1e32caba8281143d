package client

import (
	"cmp"
	"context"
	"maps"
	"slices"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/keyrange"
)

// This file describes the ranges that a run has scanned, for its checks, holds and turns.

// scannedRanges leaves out repeated scans, and those that failed before they had returned anything.
func (tx *Tx) scannedRanges() (scans []txScan) {
	seen := make(map[Keys]bool)
	for _, s := range tx.scans {
		// Of equal scans, the first has the oldest position, unless they were fetched at the same time.
		if s.since.IsZero() || seen[s.keys] && !s.ahead {
			continue
		}
		seen[s.keys] = true
		for _, keys := range tx.terms.withoutLockKeys(s.keys) {
			scans = append(scans, txScan{rangeRead: rangeRead{keys, s.since}, selected: s.selected, first: s.first})
		}
	}
	return scans
}

func (tx *Tx) rangeConditions() (conditions []Compare) {
	for _, s := range tx.scannedRanges() {
		c := Unchanged(s.keys, s.since)
		c.key = s.name()
		conditions = append(conditions, c)
	}
	if len(conditions) > 0 { // any of them can fail the commit
		conditions[0].expirations = tx.rounds.expirations
	}
	return conditions
}

// name stands for the range in conflicts and in the client's turns. All parts of a scan have the same name,
// or a call would lose its turn whenever its scan is divided differently (TX14).
func (s *txScan) name() string { return rangeName(cmp.Or(s.first, s).selected) }

func rangeName(keys Keys) string { return cmp.Or(keys.from, "\x00") }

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

// findChangedRange finds a range that is not known to be unchanged. window may be nil.
func (r *rounds) findChangedRange(ctx context.Context, scans []txScan, window []*kvv1.ArcVersion) (finding, error) {
	if len(scans) == 0 {
		return finding{}, nil
	}
	req := &kvv1.CheckRequest{Window: window}
	for _, s := range scans {
		req.Ranges = append(req.Ranges, s.keys.proto(s.since))
	}
	result, err := r.client.check(ctx, r.verb, req)
	if err != nil || result.GetVerdict() == verdictUnchanged {
		return finding{}, err
	}
	return finding{name: scans[result.GetRange()].name(), ofHistory: true, undecided: result.GetVerdict() == verdictCompacted}, nil
}

// scanOf describes keys that have been read completely.
func scanOf(keys Keys, since Token) txScan {
	return txScan{rangeRead: rangeRead{keys, since}, selected: keys}
}

// selectionsOf returns all that some runs have read or tried to read, with the whole range of each scan, since
// the next run may read further.
func selectionsOf(runs ...*Tx) (all []Keys) {
	seen := make(map[Keys]bool)
	add := func(keys Keys) {
		if !seen[keys] {
			all, seen[keys] = append(all, keys), true
		}
	}
	for _, tx := range slices.Compact(runs) {
		for _, s := range tx.scans {
			switch {
			case s.first != nil: // its first part has the whole range
				seen[s.selected] = true
			case !s.since.IsZero():
				add(s.selected)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(tx.reads)) {
			add(Key(key))
		}
		for _, keys := range tx.refused {
			add(keys)
		}
	}
	return all
}
