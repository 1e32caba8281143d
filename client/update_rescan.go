package client

import (
	"context"
	"errors"
	"hash/maphash"
)

// This file reads ranges and absent keys again when a check has failed without proving that they differ: the
// history may be too long or have a gap, or its change may be the delete of a key that did not exist.
//
// If they are as the run has seen them, later checks start from the new versions. The transaction takes effect
// at its last check, so whatever came and went before does not matter.

// maxRescans bounds the tries for one read or commit.
const maxRescans = 3

// errReadAgain follows a rescan. The newest read is older than that, so it must be repeated.
var errReadAgain = errors.New("the read must be repeated")

// finding is the result of a validation that has failed. The zero value has found nothing.
type finding struct {
	name      string // of the key or the range
	ofHistory bool   // it is the verdict of a check, rather than a difference that was seen
	undecided bool   // the history could not tell
}

var digestSeed = maphash.MakeSeed()

// digestWith adds a stored entry to the digest of a scan. The renewals of a lock that guards the run do not count.
func (t *txTerms) digestWith(digest uint64, entry *Item) uint64 {
	type link struct {
		digest, version uint64
		key             string
	}
	if t.isLockKey(entry.Key) {
		return digest
	}
	return maphash.Comparable(digestSeed, link{digest, entry.Version, entry.Key})
}

// doubt looks into a finding. It returns errReadAgain if all that the run has read is still the same. A
// function that can run again does that after a change in the history, which is usually real.
func (tx *Tx) doubt(ctx context.Context, found finding) (finding, error) {
	if !found.ofHistory || !found.undecided && tx.rounds.verb != verbBegin || tx.rescans >= maxRescans {
		return found, nil
	}
	tx.rescans++
	changed, err := tx.rescan(ctx)
	if changed == "" && err == nil {
		err = errReadAgain
	}
	return finding{name: changed}, err
}

// rescan returns the first absent key or range that differs.
func (tx *Tx) rescan(ctx context.Context) (changed string, err error) {
	var absent []Item
	for _, item := range tx.readItems() {
		if item.Version == 0 {
			absent = append(absent, item)
		}
	}
	again, err := tx.rounds.read(ctx, absent)
	if err != nil {
		return "", err
	}
	for _, item := range again {
		if item.Version != 0 {
			return item.Key, nil
		}
		tx.reads[item.Key] = item
	}
	for _, read := range tx.scans {
		if read.since.IsZero() {
			continue
		}
		digest, position, err := tx.digestOf(ctx, read)
		if err == errScanRest || err == nil && digest != read.digest { // the former has removed an expired key
			return read.name(), nil
		}
		if err != nil {
			return "", err
		}
		read.since = position
	}
	return "", nil
}

// digestOf scans the part of a range that the run has passed. The scan need not show one moment, because a
// check from its position follows.
func (tx *Tx) digestOf(ctx context.Context, read *txScan) (digest uint64, position Token, err error) {
	shape := read.shape
	shape.keys, shape.keysOnly = read.keys, shape.verb != verbCount
	s, err := tx.rounds.newScan(ctx, shape, 0)
	defer s.end(&err)
	switch {
	case err != nil:
	case s.count:
		err = s.runCount()
		digest = s.given
	default:
		err = s.run(func(entry Item, _ error) bool {
			digest = tx.terms.digestWith(digest, &entry)
			return true
		})
	}
	if err != nil {
		return 0, Token{}, err
	}
	return digest, s.position, nil
}
