package gaps

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"
)

// pointsOf returns how many records, tombstones and old versions an iterator has passed.
func pointsOf(it *pebble.Iterator) uint64 { return it.Stats().InternalStats.PointCount }

// Find moves an iterator to a key if that exists.
func (v *View) Find(it *pebble.Iterator, key []byte) bool {
	if v.Absent(key) {
		return false
	}
	before := pointsOf(it)
	exists := it.SeekPrefixGE(key)
	points := pointsOf(it) - before
	v.cache.points.Add(points)
	if !exists && it.Error() == nil && points >= minPoints {
		v.found(spanOf(key), points)
	}
	return exists
}

// Walk visits the records in [from, to) until visit returns false. It changes the iterator's bounds, since
// only those keep Pebble from running into the next gap.
func (v *View) Walk(it *pebble.Iterator, from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	v.refresh()
	before := pointsOf(it)
	defer func() { v.cache.points.Add(pointsOf(it) - before) }()
	w := walk{View: v, it: it, reverse: reverse, rest: span{from, to}, unvisited: span{from, to}, points: before}
	for !w.rest.empty() {
		if more, err := w.read(w.nextPart(), visit); !more || err != nil {
			return err
		}
	}
	w.passed(w.unvisited)
	return nil
}

// walk reads the parts of a span that lie between its gaps.
type walk struct {
	*View
	it       *pebble.Iterator
	reverse  bool
	rest     span // what is not divided into parts yet
	afterGap bool

	// These describe the way since the last live key.
	unvisited span
	points    uint64 // of the iterator at that key
	jumps     uint64
	buffers   [2][]byte // for that key and the next
}

// nextPart takes the keys up to the next gap from the rest, and skips that gap.
func (w *walk) nextPart() span {
	part := w.rest
	if w.reverse && w.afterGap {
		// The gap may stand for the old versions of the key before it. Only a forward read avoids them.
		w.afterGap = false
		if key, adjacent := bytes.CutSuffix(part.to, []byte{0}); adjacent {
			part.from, w.rest.to = key, key
			return part
		}
	}
	gap, found := w.gaps.next(w.rest, w.reverse)
	switch {
	case !found:
		w.rest = span{}
		return part
	case w.reverse:
		part.from, w.rest.to = gap.to, gap.from
	default:
		part.to, w.rest.from = gap.from, gap.to
	}
	w.afterGap = true
	return part
}

// read reports whether the walk continues after a part.
func (w *walk) read(part span, visit func(key, value []byte) bool) (more bool, err error) {
	if !part.empty() {
		w.it.SetBounds(part.from, part.to)
		start, step := (*pebble.Iterator).First, (*pebble.Iterator).Next
		backward := w.reverse && !part.endsWith(part.from)
		if backward {
			start, step = (*pebble.Iterator).Last, (*pebble.Iterator).Prev
		}
		for ok := start(w.it); ok; ok = step(w.it) {
			key := w.it.Key()
			w.reached(key)
			value, err := w.it.ValueAndErr()
			if err != nil || !visit(key, value) {
				return false, err
			}
			if !backward && part.endsWith(key) { // a step would pass its old versions
				break
			}
		}
		err = w.it.Error()
	}
	if w.afterGap {
		w.jumps++
		w.cache.chargeJump()
	}
	return true, err
}

// reached ends the way to a live key.
func (w *walk) reached(key []byte) {
	after := append(append(w.buffers[1][:0], key...), 0)
	w.buffers = [2][]byte{after, w.buffers[0]}
	if w.reverse {
		w.passed(span{after, w.unvisited.to})
		w.unvisited.to = after[:len(key)]
	} else {
		w.passed(span{w.unvisited.from, key})
		w.unvisited.from = after
	}
}

// passed makes a gap of the way since the last live key if that was expensive.
func (w *walk) passed(way span) {
	now := pointsOf(w.it)
	if now-w.points+w.jumps*jumpPoints >= minPoints {
		w.found(way, now-w.points)
	}
	w.points, w.jumps = now, 0
}
