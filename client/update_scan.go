package client

import (
	"cmp"
	"errors"
	"iter"
	"slices"

	"github.com/ringfort/ringfort/internal/txnsize"
)

// txScan is one scan of a run. Its keys are the part of selected that the function has seen.
type txScan struct {
	rangeRead
	selected Keys
	first    *txScan // the first part of the scan, if this is a later one
	ahead    bool    // it was fetched before the run
	shape    scanShape
	digest   uint64 // of the stored entries in keys, or their number
}

// Scan reads a range as part of the transaction. If any key is created, changed or deleted in the part
// that the loop has passed, that is a conflict. A [Limit] or a break thus lowers the chance of a
// conflict. A scan through the [Client] has no such protection.
//
// Scan includes the writes that the run has made before the loop starts, without versions. It accepts
// [Limit], [Reverse], [StartAfter], [KeysOnly] and
// [AnyType]. Scans count toward the size of the transaction.
//
// After two conflicts, the writers of all that the function has read wait for its next run, but at most
// a second. A slower function can fail on busy keys in [Client.Update], but not in [Client.View].
func (tx *Tx) Scan(keys Keys, opts ...ScanOption) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) { tx.scanInto(verbScan, keys, opts, yield) }
}

// List is [Client.List] as part of the transaction, with the rules of [Tx.Scan]. A write to any key below
// an entry that the loop has passed is a conflict.
func (tx *Tx) List(prefix, separator string, opts ...ScanOption) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		tree := hierarchy{len(prefix), separator}
		tx.scanInto(verbList, Prefix(prefix), append(slices.Clip(opts), tree), tree.asEntries(yield))
	}
}

// Count is [Client.Count] as part of the transaction, with the rules of [Tx.Scan]. It transfers the keys
// only if the transaction has written one of them.
func (tx *Tx) Count(keys Keys) (n uint64, err error) {
	err = tx.unlessFailed(func() error {
		if !slices.ContainsFunc(tx.writes, func(op Op) bool { return keys.contains(op.key) }) {
			err := tx.countStored(keys, &n)
			for err == errScanRest || err == errReadAgain {
				err = tx.countStored(keys, &n)
			}
			return err
		}
		return tx.scan(verbScan, keys, []ScanOption{KeysOnly()}, func(Item, error) bool {
			n++
			return true
		})
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}

// DeleteRange deletes the selected keys when the transaction commits, and returns how many there are. It
// reads them like [Tx.Scan], and each counts toward the size of the transaction. For more keys, use
// [Client.DeleteRange], which is not atomic.
//
// To delete every key, pass [All]. Prefix(""), Range("", "") and the zero Keys fail with [ErrInvalid].
func (tx *Tx) DeleteRange(keys Keys) (n uint64, err error) {
	err = tx.unlessFailed(func() error {
		if tx.rounds.verb == verbView {
			return viewCannotWrite("")
		}
		return tx.scan(verbScan, keys.toDelete(), []ScanOption{KeysOnly()}, func(item Item, _ error) bool {
			n++
			tx.Delete(item.Key)
			if len(tx.writes) > txnsize.MaxParts {
				tx.err = tooLarge(tx.rounds.verb, "", "the range has more than the %d keys that a transaction can write; "+
					"delete a part of it, or use Client.DeleteRange, which is not atomic", txnsize.MaxParts)
			}
			return tx.err == nil
		})
	})
	if err != nil {
		return 0, err
	}
	return n, nil
}

// unlessFailed runs a read unless the run has already failed, and returns the run's first error.
func (tx *Tx) unlessFailed(read func() error) error {
	tx.checkRunning()
	if tx.err == nil {
		err := read()
		tx.err = cmp.Or(tx.err, err)
	}
	return tx.err
}

// scanInto runs a scan as the body of an iterator.
func (tx *Tx) scanInto(v verb, keys Keys, opts []ScanOption, yield func(Item, error) bool) {
	tx.checkRunning()
	err := tx.err
	if err == nil {
		err = tx.scan(v, keys, opts, yield)
	}
	if err != nil {
		tx.err = cmp.Or(tx.err, err)
		yield(Item{}, err)
	}
}

// errScanRest ends a part of a scan that another part must continue.
var errScanRest = errors.New("the rest of the range must be scanned again")

// scan has several parts if it outruns what was fetched ahead, or if the moment of the run moves.
func (tx *Tx) scan(v verb, keys Keys, opts []ScanOption, yield func(Item, error) bool) error {
	o := &overlay{tx: tx, yield: yield, step: -1}
	err := o.runPart(v, keys, opts)
	for err == errScanRest || err == errReadAgain {
		rest := opts
		if o.last != "" {
			rest = append(slices.Clip(opts), StartAfter(o.last))
		}
		err = o.runPart(v, keys, rest)
	}
	if err == errStop {
		return nil
	}
	return err
}

// newScan begins a scan of the run, which its caller ends, even if there is an error. mayBeAhead is false
// if the function wants a report of a scan of its own.
func (tx *Tx) newScan(v verb, keys Keys, opts []ScanOption) (s *scan, mayBeAhead bool, err error) {
	inTx := scanOption(func(c *scanConfig) {
		mayBeAhead = c.report == nil
		tx.configureScan(c, keys)
	})
	s, err = tx.rounds.client.newScan(tx.ctx, v, keys, append(slices.Clip(opts), inTx))
	if s.consistent && s.startAfter != "" { // only its tries would do this
		s.keys = s.tree.following(s.keys, s.startAfter, s.reverse)
	}
	return s, mayBeAhead, err
}

func (tx *Tx) configureScan(c *scanConfig, keys Keys) {
	if c.consistent {
		c.reject("At cannot be used in a transaction, which checks its ranges itself")
	}
	if tx.rounds.session != nil {
		c.setSession(tx.rounds.session)
	}
	if tx.rounds.verb != verbBegin {
		c.maxSilence = tx.silenceTimeout()
	}
	c.inTx, c.consistent = true, true
	c.removesExpired, c.expirations = tx.rounds.verb != verbView, tx.rounds.expirations
	c.showsFrom = tx.rounds.expirations.proto()
	if tx.moment != nil && tx.momentHasSlots(keys) { // addScan refuses other keys
		c.readFrom(tx.moment.token)
	}
}

// addScan makes a range part of the run's reads. It counts only once its position is set.
func (tx *Tx) addScan(shape scanShape, first *txScan) (*txScan, error) {
	keys := shape.keys
	if !tx.rounds.isUnlimited() {
		if err := tx.measure(keys); err != nil {
			return nil, err
		}
	}
	read := &txScan{selected: keys, first: first, shape: shape}
	tx.scans = append(tx.scans, read)
	if tx.moment != nil {
		return read, tx.admitOnMoment(tx.ctx, []Keys{keys})
	}
	return read, nil
}

// countStored has the nodes count keys that the run has not written.
func (tx *Tx) countStored(keys Keys, n *uint64) error {
	s, _, err := tx.newScan(verbCount, keys, nil)
	defer s.end(&err)
	if err != nil || keys.nothing {
		return err
	}
	shape := s.shape()
	read, err := tx.addScan(shape, nil)
	if err != nil {
		return err
	}
	if ahead := tx.ahead.takeScan(shape); ahead != nil {
		*n, read.digest = ahead.count, ahead.count
		read.rangeRead, read.ahead = rangeRead{keys, ahead.position}, true
		tx.steps = append(tx.steps, readStep{scan: &shape, took: ahead.took})
		tx.aheadGain += ahead.took
		return nil
	}
	began := s.client.now()
	err = tx.scanError(s.runCount(), read)
	if err == nil {
		err = tx.reconcileScan(keys, s.report.position)
	}
	if err != nil {
		return err
	}
	*n, read.digest = s.given, s.given
	read.rangeRead = rangeRead{keys, s.report.position}
	tx.steps = append(tx.steps, readStep{scan: &shape, took: s.client.now() - began})
	return nil
}
