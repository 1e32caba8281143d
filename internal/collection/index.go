package collection

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"

	"github.com/ringfort/ringfort/internal/collection/counttree"
)

// This file has the stored form of the rank index (docs/design/collections.md). It divides the order of a list, sorted set
// or stream into segments, and counts the elements of each:
//
//	| front | the segments of the tree | back |
//	        ^ from                     ^ to
//
// The two ends are counted in the head, so a queue uses the tree only once per segment. Without an index,
// all elements are in the back.

const (
	// pageSpace has the pages of the tree, by their IDs as uvarints.
	pageSpace = 2
	// maxTreeHeight is more than any number of elements can reach.
	maxTreeHeight = 32
)

type segment = counttree.Segment

// index is the rank index while a command uses it. Its errors become those of the run.
type index struct {
	r        *run
	front    int64
	from, to []byte // equal if the tree is empty
	tree     counttree.Tree
}

// The first byte of the head's section.
const (
	indexComplete = 0
	indexBuilding = 1 // the back may have any length; see BuildIndex
)

// decodeIndex is the inverse of save. The result does not have the pending changes yet.
func (r *run) decodeIndex() *index {
	x := &index{r: r}
	var root counttree.Root
	if section := r.head.sections[sectionRanks]; section != "" {
		d := decoder{rest: []byte(section[1:])}
		x.front, root.Count = int64(d.uvarint(math.MaxInt64)), int64(d.uvarint(math.MaxInt64))
		root.Height = int(d.uvarint(maxTreeHeight))
		root.Page, root.LastPage = counttree.PageID(d.uvarint(math.MaxInt64)), counttree.PageID(d.uvarint(math.MaxInt64))
		x.from, x.to = d.field(), d.field()
		if !d.done() {
			r.fail(ErrInconsistent)
		}
	}
	x.tree = counttree.Open(root, x)
	return x
}

// save writes the changed pages and the head's section.
func (x *index) save() {
	if x.front < 0 || x.back().Count < 0 {
		x.r.fail(ErrInconsistent)
	}
	if x.r.err != nil {
		return
	}
	x.tree.Flush()
	b := append(make([]byte, 0, 64), indexComplete)
	if x.r.unindexed {
		b[0] = indexBuilding
	}
	t := &x.tree
	for _, n := range [...]uint64{uint64(x.front), uint64(t.Count), uint64(t.Height), uint64(t.Page), uint64(t.LastPage)} {
		b = binary.AppendUvarint(b, n)
	}
	x.r.head.sections[sectionRanks] = string(appendField(appendField(b, x.from), x.to))
}

func pageKey(id counttree.PageID) []byte { return binary.AppendUvarint([]byte{pageSpace}, uint64(id)) }

// ReadPage implements counttree.Store.
func (x *index) ReadPage(id counttree.PageID) ([]byte, error) {
	if x.r.err != nil {
		return nil, x.r.err
	}
	content, _, err := x.r.getRecord(pageKey(id))
	return bytes.Clone(content), err
}

// WritePage implements counttree.Store.
func (x *index) WritePage(id counttree.PageID, content []byte) {
	x.r.records.put(Record{Key: pageKey(id), Value: content, Deleted: content == nil})
}

// check takes the result of a call of the tree.
func (x *index) check(err error) {
	if errors.Is(err, counttree.ErrDamaged) {
		err = ErrInconsistent
	}
	x.r.fail(err)
}

// afterAll is above every order key.
var afterAll = []byte{scoreSpace + 1}

func (x *index) first() segment { return segment{To: x.from, Count: x.front} }

func (x *index) back() segment {
	before := x.front + x.tree.Count
	return segment{From: x.to, To: afterAll, Before: before, Count: x.r.head.Count - before}
}

func (x *index) inFront(key []byte) bool { return bytes.Compare(key, x.from) < 0 }

func (x *index) inBack(key []byte) bool { return bytes.Compare(key, x.to) >= 0 }

// find returns the segment to which an order key belongs.
func (x *index) find(key []byte) segment {
	switch {
	case x.inFront(key):
		return x.first()
	case x.inBack(key):
		return x.back()
	}
	return x.inner(x.tree.Find(key))
}

// at returns the segment with a rank.
func (x *index) at(rank int64) segment {
	switch {
	case rank < x.front:
		return x.first()
	case rank >= x.front+x.tree.Count:
		return x.back()
	}
	return x.inner(x.tree.At(rank - x.front))
}

// inner places a segment of the tree between the ends.
func (x *index) inner(s segment, err error) segment {
	x.check(err)
	s.Before += x.front
	if s.To == nil {
		s.To = x.to
	}
	return s
}

// uncount takes the elements with ranks in [from, to) out of the front and the tree. The count of the back
// follows from that of the head.
func (x *index) uncount(from, to int64) {
	x.removeFromTree(from-x.front, to-x.front)
	x.front -= max(min(to, x.front)-from, 0)
}

// removeFromTree takes ranks within the tree. The front extends to the first segment that remains.
func (x *index) removeFromTree(from, to int64) {
	x.check(x.tree.Remove(from, to))
	switch {
	case x.tree.Count == 0:
		x.from = x.to
	case from <= 0 && to > 0:
		x.from = x.inner(x.tree.At(0)).From
	}
}

// cut divides a segment at a key, below which it has n elements, and returns the upper part.
func (x *index) cut(s segment, key []byte, n int64) segment {
	upper := segment{From: key, To: s.To, Before: s.Before + n, Count: s.Count - n}
	switch {
	case x.inBack(key):
		x.check(x.tree.Set(s.From, n))
		x.to = key
	case x.inFront(key):
		x.check(x.tree.Set(key, upper.Count))
		x.front, x.from = n, key
	default:
		x.check(x.tree.Set(s.From, n))
		x.check(x.tree.Set(key, upper.Count))
	}
	return upper
}

// refillEnds moves the nearest segment of the tree into an end that is empty.
func (x *index) refillEnds() {
	if x.front == 0 && x.tree.Count > 0 {
		x.front = x.at(0).Count
		x.removeFromTree(0, x.front)
	}
	if x.back().Count == 0 && x.tree.Count > 0 {
		last := x.at(x.r.head.Count - 1)
		x.to = last.From
		x.removeFromTree(x.tree.Count-last.Count, x.tree.Count)
	}
}
