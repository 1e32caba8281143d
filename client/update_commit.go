package client

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/shardmap"
)

// This file ends a run: it commits its writes, or confirms that its reads held at one moment.

// commitIfUnchanged applies the writes if all reads still hold, and otherwise returns a key that
// has changed. A key that was created and deleted since it was read as absent does no harm here:
// all comparisons hold at one moment, and the function would read the same at that moment.
// prepare, which may be nil, adds a hold or a reservation.
func (tx *Tx) commitIfUnchanged(ctx context.Context, writes []Op, prepare func(*Txn)) (changed string, err error) {
	t := tx.rounds.client.Txn().Then(writes...)
	type read struct {
		slot shardmap.Slot
		key  string
	}
	reads := make([]read, 0, len(tx.reads))
	for key := range tx.reads {
		if !tx.terms.isLockKey(key) {
			reads = append(reads, read{slotOf(key), key})
		}
	}
	// In slot order, the coordinator can stop at the first shard with a conflict.
	slices.SortFunc(reads, func(a, b read) int { return cmp.Or(cmp.Compare(a.slot, b.slot), cmp.Compare(a.key, b.key)) })
	for _, r := range reads {
		t.If(VersionIs(r.key, tx.reads[r.key].Version))
	}
	t.If(tx.rangeConditions()...)
	t.optimistic = tx.hasScanned()
	if prepare != nil {
		prepare(t)
	}
	if len(writes) == 0 {
		return tx.commitGuarded(ctx, t, nil) // the function's own error takes precedence over a guard
	}
	return tx.commitGuarded(ctx, t, tx.terms.guards)
}

// finishReading ends a run with nothing to commit. It returns a key that has changed, unless the reads held
// at one moment. Its error is that of a guard only if the function has succeeded.
func (tx *Tx) finishReading(ctx context.Context, fnErr error, prepare func(*Txn)) (changed string, err error) {
	changed = tx.changed
	if !tx.rounds.reconciles {
		changed, err = tx.validate(ctx, prepare)
		if changed == "" && err == nil {
			changed, err = tx.findLostLock(ctx)
		}
	}
	if changed == "" && fnErr == nil && err == nil {
		err = tx.checkGuards(ctx)
	}
	return changed, err
}

// validate returns a key that has changed since the run read it. It locks only if reading again cannot tell.
func (tx *Tx) validate(ctx context.Context, prepare func(*Txn)) (changed string, err error) {
	all, scans := tx.readItems(), tx.scannedRanges()
	switch {
	case tx.moment != nil:
		return tx.checkOnMoment(ctx, selectionsOf(all, scans))
	case tx.checksFirstScan && len(tx.scans) == 1 && len(tx.reads) == 0:
		return "", nil
	case tx.exceedsCommit():
		return tx.rounds.findChanged(ctx, all, scans)
	}
	if changed, err := tx.rounds.findChangedRange(ctx, scans, nil); changed != "" || err != nil {
		return changed, err
	}
	if tx.hasScanned() {
		tx.latest = nil // all its keys must outlast its scans
	}
	var earlier []Item
	for _, item := range all {
		if _, ok := tx.latest[item.Key]; !ok {
			earlier = append(earlier, item)
		}
	}
	if tx.rounds.mayLock(all) {
		again, err := tx.rounds.read(ctx, earlier)
		if err != nil || slices.EqualFunc(earlier, again, unchanged) {
			return "", err
		}
		if changed := firstChanged(earlier, again); changed != "" {
			return changed, nil
		}
	}
	return tx.commitIfUnchanged(ctx, nil, prepare)
}

// exceedsCommit reports whether a View may have read more than a transaction can compare.
func (tx *Tx) exceedsCommit() bool {
	if !tx.rounds.isUnlimited() {
		return false
	}
	return len(tx.scans) > keyrange.FewRanges || tx.readBytes > maxTxnRead || !tx.rounds.mayLock(tx.readItems())
}

func (tx *Tx) hasScanned() bool { return len(tx.scans) > 0 }

// readItems returns the keys that must be unchanged, in order.
func (tx *Tx) readItems() (items []Item) {
	for _, key := range slices.Sorted(maps.Keys(tx.reads)) {
		if !tx.terms.isLockKey(key) {
			items = append(items, tx.reads[key])
		}
	}
	return items
}

// findChanged returns a key or a range that has changed since it was read. It has no limits, and takes no
// locks. An absent key may have come and gone, so it is looked up in the history like a range.
func (r *rounds) findChanged(ctx context.Context, items []Item, scans []txScan) (changed string, err error) {
	var present []Item
	scans = slices.Clip(scans)
	for _, item := range items {
		if item.Version != 0 {
			present = append(present, item)
			continue
		}
		slot := slotOf(item.Key)
		since := Token{ranges: []versionRange{{slot, slot + 1, item.Served.ShardVersion}}}
		scans = append(scans, scanOf(Key(item.Key), since))
	}
	again, err := r.read(ctx, present)
	if err != nil {
		return "", err
	}
	if changed := firstChanged(present, again); changed != "" {
		return changed, nil
	}
	return r.findChangedRange(ctx, scans, nil)
}

func firstChanged(before, after []Item) string {
	for i := range after {
		if after[i].Version != before[i].Version {
			return after[i].Key
		}
	}
	return ""
}

func selectionsOf(items []Item, scans []txScan) (all []Keys) {
	for _, s := range scans {
		all = append(all, s.keys)
	}
	for _, item := range items {
		all = append(all, Key(item.Key))
	}
	return all
}
