package client

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/ringfort/ringfort/internal/keyrange"
	"github.com/ringfort/ringfort/shardmap"
)

// This file ends a run: it commits its writes if its reads still hold.

// commitIfUnchanged applies the writes if all reads still hold, and otherwise finds one that
// does not. A key that was created and deleted since it was read as absent does no harm here:
// all comparisons hold at one moment, and the function would read the same at that moment.
// prepare, which may be nil, adds a hold or a reservation.
func (tx *Tx) commitIfUnchanged(ctx context.Context, prepare func(*Txn)) (finding, error) {
	tx.rescans = 0
	for {
		failed, err := tx.commitGuarded(ctx, tx.newCommit(prepare), tx.terms.guards)
		if failed == nil {
			return finding{}, err
		}
		if failed.of == nil {
			return finding{name: failed.key}, nil
		}
		// A range is also false if it was locked, if the history could not tell, or if a key has expired
		// that a scan has fetched.
		found, err := tx.rounds.findChangedRange(ctx, tx.scannedRanges(), nil)
		if err != nil {
			return found, err
		}
		if found.name == "" {
			found = finding{name: failed.key, ofHistory: true, undecided: true}
			tx.rounds.outlivedKeys = tx.rounds.outlivedKeys || len(tx.rounds.expirations.proto()) > 0
		}
		tx.rounds.expirations.reset() // another commit follows only if all ranges are scanned again
		if found, err = tx.doubt(ctx, found); err != errReadAgain {
			return found, err
		}
	}
}

func (tx *Tx) newCommit(prepare func(*Txn)) *Txn {
	t := tx.rounds.client.Txn().Then(tx.writes...)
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
	return t
}

// finishReading ends a run with nothing to commit, and returns the key of the conflict that has ended its reads,
// if any. The guards are checked only if the function has succeeded.
func (tx *Tx) finishReading(ctx context.Context, fnErr error) (changed string, err error) {
	if tx.changed == "" && fnErr == nil {
		err = tx.checkGuards(ctx)
	}
	return tx.changed, err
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

// findChanged finds a key or a range that has changed since it was read. It has no limits, and takes no
// locks. An absent key that may have come and gone is looked up in the history like a range.
func (r *rounds) findChanged(ctx context.Context, items []Item, scans []txScan) (finding, error) {
	again, calls, err := r.get(ctx, items)
	if err != nil {
		return finding{}, err
	}
	scans = slices.Clip(scans)
	for i, item := range items {
		if again[i].Version != item.Version {
			return finding{name: item.Key}, nil
		}
		if item.Version == 0 && !calls[i].isUnwrittenSince(item.Served.ShardVersion) {
			since := Token{ranges: []versionRange{{calls[i].slot, calls[i].slot + 1, item.Served.ShardVersion}}}
			scans = append(scans, scanOf(Key(item.Key), since))
		}
	}
	return r.findChangedRange(ctx, scans, nil)
}
