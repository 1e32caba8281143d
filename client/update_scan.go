package client

import (
	"cmp"
	"errors"
	"iter"
	"slices"

	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/keyrange"
)

// txScan is one scan of a run. Its keys are the part of selected that the function has seen.
type txScan struct {
	rangeRead
	selected Keys
}

// Scan reads a range as part of the transaction. If any key is created, changed or deleted in the part
// that the loop has passed, the function runs again. A [Limit] or a break thus lowers the chance of a
// conflict. A scan through the [Client] has no such protection.
//
// Scan includes the writes that the run has made before the loop starts, without versions. It sees an
// expired key until that is removed. It accepts [Limit], [Reverse], [StartAfter], [KeysOnly] and
// [AnyType]. Scans count toward the size of the transaction. They require cluster version 6 (release
// 0.6.0), and more than 64 in a run require version 7.
//
// After two conflicts, the writers of all that the function has read wait for its next run, but at most
// a second. A slower function can fail on busy keys in [Client.Update], but not in [Client.View].
func (tx *Tx) Scan(keys Keys, opts ...ScanOption) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		tx.checkRunning()
		err := tx.err
		if err == nil {
			err = tx.scan(keys, opts, yield)
		}
		if err == nil {
			return
		}
		if tx.err == nil {
			tx.err = err
		}
		yield(Item{}, err)
	}
}

func (tx *Tx) scan(keys Keys, opts []ScanOption, yield func(Item, error) bool) error {
	if len(tx.scans) == keyrange.FewRanges && !tx.rounds.client.keepsSnapshots() {
		return tooLarge(tx.rounds.verb, "", "%s", feature.KeptSnapshots.Requirement())
	}
	inTx := scanOption(func(c *scanConfig) {
		if c.consistent {
			c.reject("Consistent and At cannot be used in a transaction, which checks its ranges itself")
		}
		if tx.rounds.session != nil {
			c.setSession(tx.rounds.session)
		}
		// A check at the start would cover the keys beyond a limit too.
		tx.checksFirstScan = tx.checksFirstScan && len(tx.scans)+len(tx.reads) == 0 && c.limit == 0
		c.forCheck, c.consistent = true, tx.checksFirstScan
		c.onNewView = func() { tx.moment, tx.checksFirstScan = nil, false }
		if tx.moment != nil {
			c.at = tx.moment.token
		}
	})
	s, err := tx.rounds.client.newScan(tx.ctx, verbScan, keys, append(slices.Clip(opts), inTx))
	defer s.end(&err)
	if s.consistent && s.startAfter != "" { // only its tries would do this
		s.keys = s.tree.following(s.keys, s.startAfter, s.reverse)
	}
	if err != nil || s.keys.nothing {
		return err
	}
	o := overlay{scan: s, yield: yield, left: s.limit, read: &txScan{selected: s.keys}}
	if o.own, err = tx.writesIn(s); err != nil {
		return err
	}
	if err = tx.measure(s.keys); err != nil {
		return err
	}
	if s.limit > 0 {
		s.limit += uint64(len(o.own)) // each may hide a stored key
	}
	tx.scans = append(tx.scans, o.read)
	if err = o.run(); err == errStop {
		err = nil
	}
	return err
}

// writesIn returns what the run has written in the range of a scan, in its order.
func (tx *Tx) writesIn(s *scan) ([]GetResult, error) {
	var keys []string
	for key := range tx.written {
		if s.keys.contains(key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	if s.reverse {
		slices.Reverse(keys)
	}
	own, err := tx.GetMany(keys...)
	for i := 0; i < len(own) && s.keysOnly; i++ {
		own[i].Item.Value = nil
	}
	return own, err
}

// overlay merges a run's own writes into a scan, and records how far the function has read.
type overlay struct {
	scan  *scan
	own   []GetResult // that are still to come
	left  uint64      // of the caller's limit; 0 for none
	read  *txScan
	yield func(Item, error) bool
}

func (o *overlay) run() error {
	err := o.scan.run(func(stored Item, _ error) bool {
		for len(o.own) > 0 && o.scan.before([]byte(o.own[0].Item.Key), []byte(stored.Key)) {
			if !o.emitOwn() {
				return false
			}
		}
		if len(o.own) > 0 && o.own[0].Item.Key == stored.Key {
			return o.emitOwn()
		}
		return o.emit(stored)
	})
	if err != nil {
		return err
	}
	for len(o.own) > 0 {
		if !o.emitOwn() {
			return errStop
		}
	}
	o.read.rangeRead = rangeRead{o.read.selected, cmp.Or(o.scan.trial, o.scan).position}
	return nil
}

func (o *overlay) emitOwn() bool {
	next := o.own[0]
	o.own = o.own[1:]
	return errors.Is(next.Err, ErrNotFound) || o.emit(next.Item)
}

func (o *overlay) emit(item Item) bool {
	o.read.rangeRead = rangeRead{o.read.selected, cmp.Or(o.scan.trial, o.scan).position}
	if o.scan.reverse {
		o.read.keys.from = item.Key
	} else {
		o.read.keys.to = item.Key + "\x00"
	}
	if !o.yield(item, nil) || o.left == 1 {
		return false
	}
	if o.left > 0 {
		o.left--
	}
	return true
}
