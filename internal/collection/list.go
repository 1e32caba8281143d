package collection

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
)

// The name of a list element is its position. A list starts in the middle of the range and grows both ways.
// LREM leaves gaps instead of moving other elements, and an index is a position only while there are none.
const (
	positionBytes = 8
	firstPosition = 1 << 63

	left, right = false, true
)

var listCommands = []*Spec{
	{"lpush", -3, Adds, List, push(left, (*run).open)},
	{"rpush", -3, Adds, List, push(right, (*run).open)},
	{"lpushx", -3, Adds, List, push(left, (*run).exists)},
	{"rpushx", -3, Adds, List, push(right, (*run).exists)},
	{"lset", 4, Adds, List, lset},
	{"linsert", 5, Adds, List, linsert},
	{"lpop", -2, Removes | Pops, List, pop(left)},
	{"rpop", -2, Removes | Pops, List, pop(right)},
	{"lrem", 4, Removes, List, lrem},
	{"ltrim", 4, Removes, List, ltrim},
	{"llen", 2, 0, List, length},
	{"lindex", 3, 0, List, lindex},
	{"lrange", 4, 0, List, lrange},
	{"lpos", -3, 0, List, lpos},
}

// ListName returns the name of the element with an index in a new list.
func ListName(index int64) []byte { return positionName(firstPosition + uint64(index)) }

func positionName(position uint64) []byte { return binary.BigEndian.AppendUint64(nil, position) }

func positionOf(name []byte) uint64 { return binary.BigEndian.Uint64(name) }

func (r *run) first() uint64 { return positionOf([]byte(r.head.low)) }

func (r *run) last() uint64 { return positionOf([]byte(r.head.high)) }

// dense reports whether the collection, which has elements, is a list without gaps.
func (r *run) dense() bool {
	return r.head.Type == List && r.last()-r.first() == uint64(r.head.Count-1)
}

// toward returns the next position on one side.
func toward(rightward bool, position uint64) uint64 {
	if rightward {
		return position + 1
	}
	return position - 1
}

// onward returns the span from a position to one end of the list.
func (r *run) onward(rightward bool, position uint64) span {
	s, key := r.whole(), List.elementKey(positionName(position))
	if rightward {
		return span{key, s.to}
	}
	return span{s.from, successor(key)}
}

// byPosition is byRank for a dense list.
func (r *run) byPosition(skip uint64, n int64, reverse bool, keep func(Element) Element) []Element {
	start := r.first() + skip
	if reverse {
		start = r.last() - skip
	}
	if n > 1 {
		return r.collect(r.onward(!reverse, start), reverse, 0, n, keep)
	}
	name := positionName(start)
	if value, found := r.get(name); found {
		return []Element{keep(Element{Name: name, Value: value})}
	}
	return nil
}

// hasRoom reports whether there are n free positions at both ends. Only a patch can reach the last ones.
func (r *run) hasRoom(n int) bool {
	r.require(r.head.Count == 0 || min(r.first(), math.MaxUint64-r.last()) >= uint64(n), "ERR the list has no positions left; move its elements to a new key")
	return r.err == nil
}

func push(rightward bool, open func(*run) bool) func(*run, [][]byte) Reply {
	return func(r *run, values [][]byte) Reply {
		if !open(r) || !r.hasRoom(len(values)) {
			return integer(0)
		}
		position := uint64(firstPosition)
		switch {
		case r.head.Count == 0:
		case rightward:
			position = r.last()
		default:
			position = r.first()
		}
		for _, value := range values {
			position = toward(rightward, position)
			r.insert(Element{Name: positionName(position), Value: value})
		}
		return integer(r.head.Count)
	}
}

func pop(rightward bool) func(*run, [][]byte) Reply {
	return func(r *run, args [][]byte) Reply {
		r.requireArity(len(args) <= 1)
		switch n, exists := r.popCount(args), r.exists(); {
		case exists && len(args) == 0:
			return firstOf(r.popEnd(1, rightward), valueOf)
		case exists:
			return aggregate(KindArray, r.popEnd(n, rightward), valueOf)
		case len(args) == 0:
			return null
		}
		return nullArray
	}
}

// atIndex returns the one element that an argument names, if there is one.
func (r *run) atIndex(arg []byte, keep func(Element) Element) []Element {
	index := r.integer(arg)
	skip, n := r.ranks(index, index)
	return r.byRank(skip, n, false, keep)
}

func lindex(r *run, args [][]byte) Reply {
	if !r.exists() {
		return null
	}
	return firstOf(r.atIndex(args[0], r.keep), valueOf)
}

func lset(r *run, args [][]byte) Reply {
	if !r.exists() {
		return r.fail(refusal("ERR no such key"))
	}
	found := r.atIndex(args[0], r.keepName)
	if len(found) == 0 {
		return r.fail(refusal("ERR index out of range"))
	}
	r.replace(Element{Name: found[0].Name, Value: args[1]}, nil)
	return statusOK
}

func lrange(r *run, args [][]byte) Reply {
	skip, n := r.ranks(r.integer(args[0]), r.integer(args[1]))
	if !r.exists() {
		return array()
	}
	return aggregate(KindArray, r.byRank(skip, n, false, r.keep), valueOf)
}

func ltrim(r *run, args [][]byte) Reply {
	switch skip, n := r.ranks(r.integer(args[0]), r.integer(args[1])); {
	case !r.exists():
	case n == 0:
		r.clear()
	default:
		r.removeRanks(0, r.head.Count-skip-n, true)
		r.removeRanks(0, skip, false)
	}
	return statusOK
}

func lrem(r *run, args [][]byte) Reply {
	n := r.integer(args[0])
	var matches []Element
	if r.exists() {
		r.walk(r.whole(), n < 0, func(e Element) bool {
			if bytes.Equal(e.Value, args[1]) {
				matches = append(matches, r.keepName(e))
			}
			return n == 0 || int64(len(matches)) != max(n, -n)
		})
	}
	r.remove(matches...)
	return integer(len(matches))
}

func linsert(r *run, args [][]byte) Reply {
	rightward := is(args[0], "after")
	if r.require(rightward || is(args[0], "before"), errSyntax); !r.exists() || !r.hasRoom(1) {
		return integer(0)
	}
	var pivot uint64
	passed, found := int64(0), false
	r.walk(r.whole(), false, func(e Element) bool {
		passed, pivot, found = passed+1, positionOf(e.Name), bytes.Equal(e.Value, args[1])
		return !found
	})
	if !found {
		return integer(-1)
	}
	shorter := passed > r.head.Count/2
	if shorter == rightward { // otherwise the new element takes the pivot's position
		pivot = toward(rightward, pivot)
	}
	r.shift(pivot, shorter, args[2])
	return integer(r.head.Count)
}

// shift puts a value at a position, and moves the elements from there to the next gap aside.
func (r *run) shift(position uint64, rightward bool, value []byte) {
	var moved []Element
	r.walk(r.onward(rightward, position), !rightward, func(e Element) bool {
		if positionOf(e.Name) != position {
			return false
		}
		moved, position = append(moved, r.keep(e)), toward(rightward, position)
		return true
	})
	for _, e := range moved {
		r.replace(Element{Name: e.Name, Value: value}, nil)
		value = e.Value
	}
	r.insert(Element{Name: positionName(position), Value: value})
}

// search holds the options of LPOS. A limit of 0 is none.
type search struct {
	rank, count, maxLength int64
	counted                bool
}

func (r *run) parseSearch(options [][]byte) search {
	s := search{rank: 1, count: 1}
	for option := range slices.Chunk(options, 2) {
		switch complete := len(option) == 2; {
		case complete && is(option[0], "rank"):
			s.rank = r.integer(option[1])
			r.require(s.rank != math.MinInt64, errNoNegation)
			r.require(s.rank != 0, "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list")
		case complete && is(option[0], "count"):
			s.count, s.counted = r.nonNegative(option[1], "ERR COUNT can't be negative"), true
		case complete && is(option[0], "maxlen"):
			s.maxLength = r.nonNegative(option[1], "ERR MAXLEN can't be negative")
		default:
			r.fail(errSyntax)
		}
	}
	return s
}

func lpos(r *run, args [][]byte) Reply {
	s := r.parseSearch(args[1:])
	r.exists()
	var indexes []Reply
	skip, passed := max(s.rank, -s.rank)-1, int64(0)
	r.walk(r.whole(), s.rank < 0, func(e Element) bool {
		index := passed
		if passed++; s.rank < 0 {
			index = r.head.Count - passed
		}
		if bytes.Equal(e.Value, args[0]) {
			if skip--; skip < 0 && r.spend(Cost{Returned: elementOverhead}) {
				indexes = append(indexes, integer(index))
			}
		}
		return passed != s.maxLength && (s.count == 0 || int64(len(indexes)) < s.count)
	})
	switch {
	case s.counted:
		return array(indexes...)
	case len(indexes) == 0:
		return null
	}
	return indexes[0]
}
