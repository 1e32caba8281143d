package client

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/shardmap"
)

// This file lets a transaction return only values that existed together (RG9, ADR 0107).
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
	known Token // that the client had seen when the run began
	floor Token // that the call has seen
	moves int   // of the moment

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
	return nil, tx.conflict(keys[0], selections)
}

// admitOnMoment returns a conflict unless the snapshots show the run's moment for the keys.
func (tx *Tx) admitOnMoment(ctx context.Context, selections []Keys) error {
	for _, keys := range selections {
		if !tx.momentHasSlots(keys) {
			return tx.conflict(rangeName(keys), selections)
		}
	}
	changed, err := tx.checkOnMoment(ctx, selections)
	if changed != "" {
		return tx.conflict(changed, selections)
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

// scanError turns the loss of a scan's snapshot into a conflict, since its keys have changed too.
func (tx *Tx) scanError(err error, read *txScan) error {
	lost := errors.Is(err, ErrChanged) || errors.Is(err, ErrCompacted) || errors.Is(err, ErrSnapshotGone)
	if lost {
		conflict := tx.conflict(read.name(), []Keys{read.selected})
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
	changed, err := tx.rounds.findChangedRange(ctx, scans, nil)
	return changed == "" && err == nil, err
}

// moveMoment moves to the moment of the newest read, which floor precedes, or returns a conflict.
func (tx *Tx) moveMoment(ctx context.Context, floor Token, newest []Keys) error {
	changed, err := tx.rounds.findChanged(ctx, tx.readItems(), tx.scannedRanges())
	if changed == "" && err == nil {
		changed, err = tx.findLostLock(ctx)
	}
	if err != nil {
		return err
	}
	if changed != "" {
		return tx.conflict(changed, newest)
	}
	tx.floor, tx.ahead = floor, nil
	tx.moves++
	return nil
}

func (tx *Tx) conflict(changed string, refused []Keys) *Error {
	tx.changed, tx.refused = changed, refused
	return &Error{Op: tx.rounds.verb.String(), Kind: ErrConflict, Err: fmt.Errorf(
		"a key or a range that was read, at %s, has changed; nothing was written, so start the transaction again", quoteKey(changed))}
}
