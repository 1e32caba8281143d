package client

import (
	"cmp"
	"errors"
	"slices"
)

// overlay merges a run's own writes into a scan, and records how far the function has read.
type overlay struct {
	tx    *Tx
	yield func(Item, error) bool

	own     []GetResult     // that are still to come
	thinned map[string]bool // the entries of a listing below which the run has deleted keys
	left    uint64          // of the caller's limit; 0 for none
	last    string          // the last entry that was passed
	step    int             // in tx.steps; -1 before the first part
	first   *txScan         // the first part

	// Of the current part.
	scan     *scan
	read     *txScan
	position Token
	moves    int   // of the run's moment, when the part was reconciled
	stop     error // why the part ends early
}

// runPart returns errStop if the loop wants no more, and errScanRest if another part must follow.
func (o *overlay) runPart(v verb, keys Keys, opts []ScanOption) error {
	tx := o.tx
	s, mayBeAhead, err := tx.newScan(v, keys, opts)
	var failure error
	defer s.end(&failure)
	if err == nil && !s.keys.nothing {
		err = o.runScan(s, mayBeAhead)
	}
	if err != errStop && err != errScanRest && err != errReadAgain {
		failure = err
	}
	return err
}

func (o *overlay) runScan(s *scan, mayBeAhead bool) (err error) {
	tx, shape := o.tx, s.shape()
	o.scan, o.position = s, Token{}
	var ahead *aheadScan
	if o.step < 0 {
		if err := o.collectOwn(); err != nil {
			return err
		}
		o.left, o.step = s.limit, len(tx.steps)
		tx.steps = append(tx.steps, readStep{scan: &shape})
		if mayBeAhead {
			ahead = tx.ahead.takeScan(shape)
		}
	}
	if o.read, err = tx.addScan(shape, o.first); err != nil {
		return err
	}
	o.first = cmp.Or(o.first, o.read)
	if s.limit > 0 {
		s.limit = o.left + uint64(len(o.own)+len(o.thinned)) // each may hide a stored entry
	}
	if ahead != nil {
		err = o.replay(ahead)
	} else {
		err = o.receive()
	}
	for err == nil && len(o.own) > 0 {
		err = o.emitOwn()
	}
	if err == nil {
		o.read.rangeRead = rangeRead{o.read.selected, o.position}
	}
	return err
}

// collectOwn takes what the run has written in the range of the scan, in its order.
func (o *overlay) collectOwn() error {
	s := o.scan
	var keys []string
	for key := range o.tx.written {
		if s.keys.contains(key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	if s.reverse {
		slices.Reverse(keys)
	}
	written, err := o.tx.GetMany(keys...)
	for _, own := range written {
		if s.keysOnly {
			own.Item.Value = nil
		}
		child, grouped := s.tree.child(own.Item.Key)
		switch {
		case !grouped:
			o.own = append(o.own, own)
		case own.Err != nil && o.thinned == nil:
			o.thinned = map[string]bool{child: true}
		case own.Err != nil:
			o.thinned[child] = true
		case len(o.own) == 0 || o.own[len(o.own)-1].Item.Key != child:
			o.own = append(o.own, GetResult{Item: Item{Key: child}})
		}
	}
	return err
}

// replay passes the items that were fetched before the run.
func (o *overlay) replay(ahead *aheadScan) error {
	o.position, o.moves = ahead.position, o.tx.moves
	o.read.ahead = true
	o.tx.steps[o.step].took = ahead.took
	o.tx.aheadGain += ahead.took
	for _, item := range ahead.items {
		if err := o.scan.emit(item, o.takeStored); err != nil {
			return cmp.Or(o.stop, err)
		}
	}
	if !ahead.complete {
		return errScanRest
	}
	return nil
}

// receive passes the items of the scan.
func (o *overlay) receive() error {
	s := o.scan
	began := s.client.now()
	arrive := func() error {
		if !o.position.IsZero() {
			return nil
		}
		checked := cmp.Or(s.trial, s) // whose keys may end at the limit
		o.position = checked.position
		err := o.tx.reconcileScan(checked.keys, o.position)
		o.tx.steps[o.step].took += s.client.now() - began
		o.moves = o.tx.moves
		return err
	}
	o.stop = nil
	err := s.run(func(item Item, _ error) bool {
		o.stop = arrive()
		return o.stop == nil && o.takeStored(item, nil)
	})
	if err != nil {
		return cmp.Or(o.stop, o.tx.scanError(err, o.read))
	}
	return arrive()
}

// takeStored is the body of the scan's loop.
func (o *overlay) takeStored(stored Item, _ error) bool {
	o.tx.steps[o.step].items++
	o.stop = o.emitUpTo(stored)
	return o.stop == nil
}

func (o *overlay) emitUpTo(stored Item) error {
	for len(o.own) > 0 && o.scan.before([]byte(o.own[0].Item.Key), []byte(stored.Key)) {
		if err := o.emitOwn(); err != nil {
			return err
		}
	}
	o.read.digest = o.tx.terms.digestWith(o.read.digest, &stored)
	if len(o.own) > 0 && o.own[0].Item.Key == stored.Key {
		return o.emitOwn()
	}
	o.pass(stored.Key)
	exists := !o.thinned[stored.Key]
	if !exists {
		err := o.tx.scan(verbScan, Prefix(stored.Key), []ScanOption{KeysOnly(), Limit(1)}, func(Item, error) bool {
			exists = true
			return true
		})
		if err != nil {
			return err
		}
	}
	return o.emit(stored, exists)
}

func (o *overlay) emitOwn() error {
	next := o.own[0]
	o.own = o.own[1:]
	o.pass(next.Item.Key)
	return o.emit(next.Item, !errors.Is(next.Err, ErrNotFound))
}

// pass extends the run's reads up to an entry.
func (o *overlay) pass(entry string) {
	o.last, o.read.since = entry, o.position
	o.read.keys = o.scan.tree.upTo(o.read.selected, entry, o.scan.reverse)
}

// emit gives the loop an entry that has been passed, unless the run has deleted it.
func (o *overlay) emit(item Item, exists bool) error {
	if exists {
		if !o.yield(item, nil) || o.left == 1 {
			return errStop
		}
		o.left -= min(o.left, 1)
	}
	if o.tx.moves != o.moves { // the rest of this part shows an earlier moment (RG9)
		return errScanRest
	}
	return nil
}
