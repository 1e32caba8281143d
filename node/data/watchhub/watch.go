package watchhub

import (
	"cmp"
	"slices"
	"sort"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Range is the keys in [From, To). An empty To has no bound.
type Range struct{ From, To string }

// Kinds is a set of kinds of change. The empty set stands for all kinds.
type Kinds uint32

// With returns the set with one more kind.
func (k Kinds) With(kind state.ChangeKind) Kinds { return k | 1<<kind }

func (k Kinds) has(kind state.ChangeKind) bool { return k == 0 || k&(1<<kind) != 0 }

// Filter says which changes a watch wants.
type Filter struct {
	Ranges   []Range
	Kinds    Kinds
	KeysOnly bool
	Patches  bool // changes of collections have values too
	Previous bool
	Flushes  bool // it understands state.ChangeFlush
}

// detail is the set of parts of a change that are sent beside its key.
type detail uint8

const (
	withValues detail = 1 << iota
	withPatches
	withPrevious

	details = 1 << iota // the number of sets
)

func (f *Filter) detail() detail {
	if f.KeysOnly {
		return 0
	}
	d := withValues
	if f.Patches {
		d |= withPatches
	}
	if f.Previous {
		d |= withPrevious
	}
	return d
}

// disjoint returns the same keys as sorted ranges that neither overlap nor are empty. Ranges that
// only touch stay apart, because no single permission may cover both.
func disjoint(ranges []Range) []Range {
	ranges = slices.DeleteFunc(slices.Clone(ranges), func(r Range) bool { return r.To != "" && r.To <= r.From })
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Compare(a.From, b.From) })
	merged := ranges[:0]
	for _, r := range ranges {
		if n := len(merged); n > 0 && (merged[n-1].To == "" || r.From < merged[n-1].To) {
			merged[n-1].To = laterEnd(merged[n-1].To, r.To)
		} else {
			merged = append(merged, r)
		}
	}
	return slices.Clone(merged)
}

// What a watch is charged with, beside the bounds of its ranges.
const (
	watchBytes = 200
	rangeBytes = 200 // includes its nodes in two indexes
	pieceBytes = 8
)

// watch is a filter that a stream has registered.
type watch struct {
	id     [1]uint64 // an array, so that an event for this watch alone allocates no list
	serial uint64
	stream *Stream
	Filter

	// The stream's lock guards the rest.
	pieces  []piece // sorted and disjoint
	holders int     // the stream, until the last piece ends, and each cursor that lists the watch
}

// piece is the part of a watch that follows one shard. It has no pointer, so that the garbage
// collector does not scan watches times shards of them.
type piece struct {
	slots  shardmap.Arc
	cursor cursorID
}

func (w *watch) bytes() int {
	bytes := watchBytes
	for _, r := range w.Ranges {
		bytes += rangeBytes + len(r.From) + len(r.To)
	}
	return bytes
}

// retains reports whether the watch may use the node's reserve of history. A watch of all data feeds
// a backup or a mirror, for which a gap means copying everything again. Narrower watches must not use
// up the reserve.
func (w *watch) retains() bool {
	all, databaseZero := []Range{{}}, []Range{{To: database.Gap.From}, {From: database.Gap.To}}
	return !w.KeysOnly && (slices.Equal(w.Ranges, all) || slices.Equal(w.Ranges, databaseZero))
}

// overlapping returns the bounds of the pieces that have any of the slots.
func (w *watch) overlapping(slots shardmap.Arc) (from, to int) {
	from = sort.Search(len(w.pieces), func(i int) bool { return w.pieces[i].slots.To > slots.From })
	for to = from; to < len(w.pieces) && w.pieces[to].slots.From < slots.To; {
		to++
	}
	return from, to
}

// find returns the index of the piece for the slots, unless it has ended or left the cursor.
func (w *watch) find(slots shardmap.Arc, c *cursor) (int, bool) {
	i, end := w.overlapping(slots)
	return i, i < end && w.pieces[i] == piece{slots, c.id}
}

// match is index.match for this watch alone.
func (w *watch) match(keys [][]byte, hits []hit) []hit {
	for _, r := range w.Ranges {
		if from, to := countBelow(keys, r.From), countBefore(keys, r.To); from < to {
			hits = append(hits, hit{w, from, to})
		}
	}
	return hits
}
