package collection

import (
	"bytes"
	"math"
	"slices"
)

// This file keeps the rank index up to date, and builds it for collections that were written under Rules4.
//
// Updates are not charged to the budget. They are bounded by the changes, which are. A command thus costs
// the same on a shard and on a Cache, where the updates wait until a rank is needed.

const (
	// A collection gets its index above indexAbove elements, and loses it at unindexAt. That is more than
	// RemoveAll is used for, so it never meets a page.
	indexAbove = 256
	unindexAt  = 64
	// segmentBytes ends a new segment early, so that cutting it off reads few large elements.
	segmentBytes = 256 << 10
	// buildSteps bounds one call of BuildIndex to a few milliseconds.
	buildSteps = 16 << 10
)

// segmentLength is the number of elements in a new segment. One is divided beyond twice as many. Shorter
// segments make ranks faster, and longer ones queues.
func (t Type) segmentLength() int64 {
	if t == SortedSet || t == Namespace {
		return 64
	}
	return 128
}

// indexState is what a Collection knows about its index beyond the head.
type indexState struct {
	unindexed bool          // the stored head NeedsIndex
	remote    bool          // the store is a Cache
	pending   []orderChange // not counted yet
}

func newIndexState(head *Head, store Store) indexState {
	_, remote := store.(*Cache)
	return indexState{unindexed: head.NeedsIndex(), remote: remote}
}

func (s indexState) clone() indexState {
	s.pending = slices.Clip(s.pending)
	return s
}

type orderChange struct {
	key   []byte
	delta int64 // 1 or -1
}

func (h *Head) hasIndex() bool { return h.sections[sectionRanks] != "" }

// NeedsIndex reports whether a stored collection has work for BuildIndex.
func (h *Head) NeedsIndex() bool {
	if h.hasIndex() {
		return h.sections[sectionRanks][0] == indexBuilding
	}
	return (h.Type.ordered() || h.Type == Namespace) && h.Count > indexAbove
}

// indexed reports whether ranks come from the index. One that is being built is not used, because it
// changes without a new version of the key, which a Cache would not notice.
func (r *run) indexed() bool {
	return r.rules >= Rules5 && !r.unindexed && (r.head.hasIndex() || r.head.NeedsIndex())
}

// recount notes that an order key was added or deleted.
func (r *run) recount(key []byte, delta int64) {
	if r.head.hasIndex() {
		r.pending = append(r.pending, orderChange{key, delta})
	}
}

// settleIndex ends a command. Nobody stores the records of a Cache, and each page would cost a request.
func (r *run) settleIndex() {
	switch {
	case !r.changed || r.err != nil || r.remote:
	case r.head.hasIndex() && r.head.Count <= unindexAt:
		x := r.decodeIndex()
		x.removeFromTree(0, x.tree.Count)
		r.head.sections[sectionRanks], r.indexState = "", indexState{}
	case r.head.hasIndex() || r.indexed():
		r.openIndex()
	}
}

// openIndex returns the index with all changes so far, and creates it if necessary.
func (r *run) openIndex() *index {
	x := r.decodeIndex()
	upToDate := r.head.hasIndex() && len(r.pending) == 0
	if upToDate || r.err != nil {
		return x
	}
	// Dividing a segment reads its elements, so it has to wait until the counts agree with them.
	for _, key := range x.countPending() {
		x.divide(x.find(key), math.MaxInt)
	}
	x.divide(x.first(), math.MaxInt)
	if !r.unindexed {
		x.divide(x.back(), math.MaxInt)
	}
	x.refillEnds()
	x.save()
	return x
}

// countPending returns the keys that have made a segment of the tree too long.
func (x *index) countPending() (crowded [][]byte) {
	for _, c := range x.r.pending {
		switch {
		case x.r.err != nil, x.inBack(c.key):
		case x.inFront(c.key):
			x.front += c.delta
		case c.delta < 0:
			rank := x.find(c.key).Before
			x.uncount(rank, rank+1)
		default:
			s := x.find(c.key)
			x.check(x.tree.Set(s.From, s.Count+1))
			if x.tooLong(s.Count + 1) {
				crowded = append(crowded, c.key)
			}
		}
	}
	x.r.pending = nil
	return crowded
}

func (x *index) tooLong(count int64) bool { return count > 2*x.r.head.Type.segmentLength() }

// divide cuts parts off the start of a segment while it is too long. It stops after about maxSteps, and
// returns those that it took.
func (x *index) divide(s segment, maxSteps int) (steps int) {
	for x.tooLong(s.Count) && steps < maxSteps {
		key, n, took := x.r.nextCut(s)
		if x.r.err != nil {
			break
		}
		s = x.cut(s, key, n)
		steps += took
	}
	return steps
}

// nextCut returns the key at which the first part of a long segment ends, and its number of elements.
func (r *run) nextCut(s segment) (cut []byte, n int64, steps int) {
	length := r.head.Type.segmentLength()
	if r.dense() {
		return r.denseKey(s.Before + length), length, accessSteps
	}
	var previous []byte
	size := 0
	r.walkOrder(span{s.From, s.To}, false, func(rec Record) bool {
		switch {
		case rec.Deleted:
		case n == length || size >= segmentBytes:
			cut = separator(previous, rec.Key)
		default:
			previous = append(previous[:0], rec.Key...)
			n, size = n+1, size+len(rec.Key)+len(rec.Value)
		}
		return cut == nil
	})
	if cut == nil {
		r.fail(ErrInconsistent)
	}
	return cut, n, accessSteps + int(n) + size/bytesPerStep
}

// separator returns the shortest prefix of a key that is above a lower one.
func separator(lower, key []byte) []byte {
	common := 0
	for common < len(lower) && lower[common] == key[common] {
		common++
	}
	return bytes.Clone(key[:common+1])
}

// BuildIndex does a bounded part of the work for a collection whose head NeedsIndex, and returns its cost.
// It changes the head and the records, but no element. Commands may run between the calls.
func (c *Collection) BuildIndex() (Cost, error) {
	r := run{Collection: c, rules: Rules5}
	r.confine(func() {
		x := r.decodeIndex()
		r.cost.Steps = x.divide(x.back(), buildSteps)
		r.unindexed = x.tooLong(x.back().Count)
		x.refillEnds()
		x.save()
	})
	return r.cost, r.err
}

var awaitIndexSpec = &Spec{"awaitindex", 2, Since5, None, func(r *run, _ [][]byte) Reply {
	if r.unindexed {
		return r.fail(ErrUnindexed)
	}
	return statusOK
}}

// AwaitIndex sends a read that the shard refuses, for its sender to retry, until the index is complete.
func (c *Cache) AwaitIndex() error {
	_, err := c.fetch(&Command{Spec: awaitIndexSpec})
	return err
}
