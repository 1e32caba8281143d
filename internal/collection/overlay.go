package collection

import (
	"bytes"

	"github.com/google/btree"
)

// Record is a change to the store.
type Record struct {
	Key, Value []byte
	Deleted    bool
}

// overlay shows a store with changes that it does not have yet.
type overlay struct {
	base    Store                 // nil if it is empty
	written *btree.BTreeG[Record] // nil until the first change
}

const overlayDegree = 16

// noFreeList spares each short-lived tree the allocation of its own.
var noFreeList = btree.NewFreeListG[Record](0)

func (o *overlay) clone() overlay {
	if o.written == nil {
		return *o
	}
	return overlay{o.base, o.written.Clone()}
}

func (o *overlay) put(rec Record) {
	if o.written == nil {
		o.written = btree.NewWithFreeListG(overlayDegree, func(a, b Record) bool { return bytes.Compare(a.Key, b.Key) < 0 }, noFreeList)
	}
	o.written.ReplaceOrInsert(rec)
}

func (o *overlay) all(yield func(Record) bool) {
	if o.written != nil {
		o.written.Ascend(yield)
	}
}

func (o *overlay) get(key []byte) (value []byte, found bool, err error) {
	if o.written != nil {
		if rec, found := o.written.Get(Record{Key: key}); found {
			return rec.Value, !rec.Deleted, nil
		}
	}
	if o.base == nil {
		return nil, false, nil
	}
	return o.base.Get(key)
}

// walk merges both layers. It also visits the deletions, so that their cost can be counted.
func (o *overlay) walk(from, to []byte, reverse bool, visit func(Record) bool) (err error) {
	next, pending := o.first(from, to, reverse)
	more := true
	visitNext := func() {
		if more = visit(next); reverse {
			next, pending = o.first(from, next.Key, reverse)
		} else {
			next, pending = o.first(successor(next.Key), to, reverse)
		}
	}
	if o.base != nil {
		err = o.base.Walk(from, to, reverse, func(key, value []byte) bool {
			for more && pending {
				order := bytes.Compare(next.Key, key)
				if order != 0 && (order > 0) != reverse {
					break
				}
				if visitNext(); order == 0 {
					return more
				}
			}
			more = more && visit(Record{Key: key, Value: value})
			return more
		})
	}
	for more && pending && err == nil {
		visitNext()
	}
	return err
}

// first returns the change with which a walk of [from, to) begins.
func (o *overlay) first(from, to []byte, reverse bool) (first Record, found bool) {
	take := func(rec Record) bool {
		first, found = rec, bytes.Compare(from, rec.Key) <= 0 && bytes.Compare(rec.Key, to) < 0
		return reverse && bytes.Equal(rec.Key, to)
	}
	switch {
	case o.written == nil:
	case reverse:
		o.written.DescendLessOrEqual(Record{Key: to}, take)
	default:
		o.written.AscendGreaterOrEqual(Record{Key: from}, take)
	}
	return first, found
}

// successor returns the lowest key above key.
func successor(key []byte) []byte { return append(key[:len(key):len(key)], 0) }

// prefixEnd returns the lowest key above all that begin with a prefix, whose first byte is not 0xff.
func prefixEnd(prefix []byte) []byte {
	n := len(prefix)
	for prefix[n-1] == 0xff {
		n--
	}
	return append(prefix[:n-1:n-1], prefix[n-1]+1)
}
