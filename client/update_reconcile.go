package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/shardmap"
)

// This file lets a transaction return only values that existed together (RG9, docs/design/snapshots.md).
//
// All its reads so far held at one moment. A new read joins that moment if its keys have not been written
// since before it. Otherwise the moment moves to that of the new read, if the earlier reads are unchanged.

// TxOption is an option that [Client.Update] and [Client.View] both accept.
type TxOption interface {
	ReadOption
	WriteOption
}

// ConsistentReads states the default: every run of [Client.Update] or [Client.View] sees only values that
// existed together.
func ConsistentReads() TxOption {
	return paramOption(func(p *params) { p.used |= optConsistentReads })
}

// reconciler is what a Tx knows about the moment of its reads.
type reconciler struct {
	// These have shard versions from before the moment. Only the call's own are recent enough to search the
	// history from them.
	known   Token // that the client had seen when the run began
	floor   Token // that the call has seen
	rescans int   // for the current read or commit
	noSpans bool  // a check of the spans between its keys has had an error
	moves   int   // of the moment

	changed string // the key of the conflict that has ended the reads, or ""
	refused []Keys // what the last read has asked for then
}

// saw notes the version of a shard.
func (r *rounds) saw(slots shardmap.Arc, version uint64) {
	known, _ := findRange(r.seen, slots.From)
	if known.version < version || known.to < slots.To {
		r.seen = raised(r.seen, slots, version)
	}
}

func (r *rounds) sawPosition(position Token) {
	for slots, version := range position.Versions() {
		r.saw(slots, version)
	}
}

func (r *rounds) versionsSeen() Token { return Token{exact: true, ranges: r.seen} }

// read reads keys that the run has not read yet.
func (tx *Tx) read(keys []string) ([]Item, error) {
	ctx, cancel := tx.rounds.client.withTimeout(tx.ctx)
	defer cancel()
	selections := singleKeys(keys)
	if tx.moment != nil {
		return tx.readMomentReconciled(ctx, keys, selections)
	}
	for {
		if items, err := tx.readCurrent(ctx, keys, selections); err != errReadAgain {
			return items, err
		}
	}
}

func (tx *Tx) readCurrent(ctx context.Context, keys []string, selections []Keys) ([]Item, error) {
	r := tx.rounds
	before := r.versionsSeen()
	items, calls, err := r.get(ctx, unread(keys))
	if err != nil {
		return nil, err
	}
	if len(tx.reads)+len(tx.scans) > 0 || tx.ahead != nil { // otherwise a move is free, and gives a later floor
		if quiet, err := tx.areQuiet(ctx, calls); quiet || err != nil {
			return items, err
		}
	}
	floor := before // a get's own shard version can follow a transaction that has locked its key meanwhile
	if slots, version, ok := commonVersion(calls); ok {
		floor.ranges = raised(floor.ranges, slots, version)
	} else if !showOneMoment(calls) {
		floor = r.versionsSeen()
		items, err = r.settle(ctx, items)
	}
	if err == nil {
		err = tx.moveMoment(ctx, floor, selections)
	}
	return items, err
}

func singleKeys(keys []string) []Keys {
	all := make([]Keys, len(keys))
	for i, key := range keys {
		all[i] = Key(key)
	}
	return all
}

// readMomentReconciled has a conflict if the snapshots fail, because the current data shows another moment.
func (tx *Tx) readMomentReconciled(ctx context.Context, keys []string, selections []Keys) ([]Item, error) {
	items, err := tx.readMoment(ctx, keys)
	if err == nil {
		return items, tx.admitOnMoment(ctx, selections)
	}
	// This reports any lasting error.
	if _, err := tx.rounds.read(ctx, unread(keys)); err != nil {
		return nil, err
	}
	return nil, tx.conflict(finding{name: keys[0], undecided: true}, selections)
}

// admitOnMoment returns a conflict unless the snapshots show the run's moment for the keys.
func (tx *Tx) admitOnMoment(ctx context.Context, selections []Keys) error {
	for _, keys := range selections {
		if !tx.momentHasSlots(keys) {
			return tx.conflict(finding{name: rangeName(keys), undecided: true}, selections)
		}
	}
	found, err := tx.checkOnMoment(ctx, selections)
	if found.name != "" {
		return tx.conflict(found, selections)
	}
	return err
}

// momentHasSlots reports whether the run's snapshots include all shards of the keys. They may have only those
// that the last run has read.
func (tx *Tx) momentHasSlots(keys Keys) bool {
	return keys.checkPosition(tx.rounds.verb, tx.moment.token) == nil
}

// reconcileScan follows the check of a consistent scan, before anything of it is returned.
func (tx *Tx) reconcileScan(keys Keys, position Token) error {
	if tx.moment != nil || isSamePosition(position, tx.known) || isSamePosition(position, tx.floor) {
		return nil
	}
	if quiet, err := tx.areQuietRanges(tx.ctx, []Keys{keys}); quiet || err != nil {
		return err
	}
	tx.rounds.sawPosition(position)
	return tx.moveMoment(tx.ctx, tx.rounds.versionsSeen(), []Keys{keys})
}

// isSamePosition reports whether no shard of a scan has had a write since the earlier versions.
func isSamePosition(position, earlier Token) bool {
	for slots, version := range position.Versions() {
		if r, _ := findRange(earlier.ranges, slots.From); r.to < slots.To || r.version != version {
			return false
		}
	}
	return true
}

// scanError turns the loss of a scan's snapshot into a conflict. If the history cannot tell whether the rest of
// the range has changed, that is scanned again.
func (tx *Tx) scanError(err error, read *txScan) error {
	if errors.Is(err, ErrCompacted) && tx.moment == nil {
		return errScanRest
	}
	if changed := errors.Is(err, ErrChanged); changed || errors.Is(err, ErrCompacted) || errors.Is(err, ErrSnapshotGone) {
		conflict := tx.conflict(finding{name: read.name(), undecided: !changed}, []Keys{read.selected})
		conflict.Err = fmt.Errorf("%w; its scan could not continue: %v", conflict.Err, err)
		return conflict
	}
	return err
}

// areQuiet reports whether keys that were just read have not been written since before the moment.
func (tx *Tx) areQuiet(ctx context.Context, calls []call) (bool, error) {
	var absent []Keys
	for i := range calls {
		c := &calls[i]
		floor := tx.floor.at(c.slot)
		switch {
		case c.isUnwrittenSince(floor), c.isUnwrittenSince(tx.known.at(c.slot)):
		case floor == 0, c.answer.GetFound():
			return false, nil
		default: // it may have been deleted since
			absent = append(absent, Key(string(c.key)))
		}
	}
	return tx.areQuietRanges(ctx, absent)
}

func (tx *Tx) areQuietRanges(ctx context.Context, selections []Keys) (bool, error) {
	var scans []txScan
	for _, keys := range selections {
		if keys.checkPosition(tx.rounds.verb, tx.floor) != nil {
			return false, nil
		}
		scans = append(scans, scanOf(keys, tx.floor))
	}
	found, err := tx.rounds.findChangedRange(ctx, scans, nil)
	return found.name == "" && err == nil, err
}

// moveMoment moves to the moment of the newest read, which floor precedes, or returns a conflict or errReadAgain.
func (tx *Tx) moveMoment(ctx context.Context, floor Token, newest []Keys) error {
	found, err := tx.rounds.findChanged(ctx, tx.itemsToValidate(ctx, newest), tx.scannedRanges())
	if err == nil {
		found, err = tx.doubt(ctx, found)
	}
	if found.name == "" && err == nil {
		found.name, err = tx.findLostLock(ctx)
	}
	if err != nil {
		return err
	}
	if found.name != "" {
		return tx.conflict(found, newest)
	}
	tx.floor, tx.ahead = floor, nil
	tx.rescans = 0
	tx.moves++
	return nil
}

// fewItems are validated by their gets alone.
const fewItems = 16

// itemsToValidate leaves out the keys that are no newer than the floor, if one check shows that nothing between
// them has changed either. A run that keeps meeting new keys would otherwise get all earlier ones each time.
func (tx *Tx) itemsToValidate(ctx context.Context, newest []Keys) []Item {
	items := tx.readItems()
	if len(items) <= fewItems || tx.noSpans {
		return items
	}
	var recent []Item
	var spans []txScan
	open := make(map[versionRange]int) // the span of each shard that the next key extends
	for _, item := range items {
		for ; len(newest) > 0 && newest[0].from < item.Key; newest = newest[1:] {
			shard, _ := findRange(tx.floor.ranges, slotOf(newest[0].from))
			delete(open, shard)
		}
		shard, known := findRange(tx.floor.ranges, slotOf(item.Key))
		if !known || item.Version > shard.version || !item.Expires.IsZero() { // the history shows an expiration late
			recent = append(recent, item)
			delete(open, shard)
			continue
		}
		if _, isOpen := open[shard]; !isOpen {
			open[shard] = len(spans)
			spans = append(spans, scanOf(Key(item.Key), tx.floor))
		}
		span := &spans[open[shard]].keys
		*span = Range(span.from, item.Key+"\x00").InSlots(shardmap.Arc{From: shard.from, To: shard.to})
	}
	// The user may not be allowed to read the keys in between, and one of them may stay locked.
	ctx, cancel := context.WithTimeout(ctx, tx.silenceTimeout())
	defer cancel()
	found, err := tx.rounds.findChangedRange(ctx, spans, nil)
	tx.noSpans = err != nil
	if found.name != "" || err != nil {
		return items
	}
	return recent
}

func (tx *Tx) conflict(found finding, refused []Keys) *Error {
	tx.changed, tx.refused = found.name, refused
	what := "has changed"
	if found.undecided {
		what = "could not be confirmed"
	}
	return &Error{Op: tx.rounds.verb.String(), Kind: ErrConflict, Err: fmt.Errorf(
		"a key or a range that was read, at %s, %s; nothing was written, so start the transaction again", quoteKey(found.name), what)}
}
