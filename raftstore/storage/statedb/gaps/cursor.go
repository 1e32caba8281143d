package gaps

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"
)

// Cursor moves an iterator among the live keys of a span. It reads the parts between the gaps, and notes
// new gaps in its view. It changes the iterator's bounds, since only those keep Pebble from running into the
// next gap.
type Cursor struct {
	view   *View
	it     *pebble.Iterator
	whole  span
	bounds span // within whole

	// These describe the moves since the last seek.
	reverse  bool
	valid    bool // the iterator is at a key of part
	part     span
	rest     span // what is not divided into parts yet
	afterGap bool // a gap lies between part and rest

	// These describe the way since the last live key.
	edge   []byte // where it began
	points uint64 // of the iterator at that key
	jumps  uint64

	sought, spare []byte // buffers
}

// NewCursor returns a cursor over [from, to), for an iterator that was opened after the view began. All
// iterators of a view must show the same moment.
func (v *View) NewCursor(it *pebble.Iterator, from, to []byte) *Cursor {
	v.freeze()
	c := &struct {
		Cursor
		room [3][inlineKey]byte
	}{Cursor: v.cursor(it, span{from, to})}
	c.edge = c.room[0][:0]
	c.sought = c.room[1][:0]
	c.spare = c.room[2][:0]
	return &c.Cursor
}

// inlineKey is how long a key may be before a cursor has to allocate for it.
const inlineKey = 64

func (v *View) cursor(it *pebble.Iterator, whole span) Cursor {
	return Cursor{view: v, it: it, whole: whole, bounds: whole}
}

// Bound keeps the cursor within [from, to). The next move must be a seek, and the caller must not change
// the slices before it calls Bound again.
func (c *Cursor) Bound(from, to []byte) {
	c.valid = false
	c.bounds = c.whole.within(span{from, to})
}

// Find goes to exactly this key, wherever the bounds are. The next move must be a seek.
func (c *Cursor) Find(key []byte) bool {
	c.valid = false
	c.it.SetBounds(c.whole.from, c.whole.to)
	return c.it.SeekPrefixGE(key) // A key is its own prefix, so the tables' filters are asked.
}

// SeekGE goes to the first key at or after the given one.
func (c *Cursor) SeekGE(key []byte) bool {
	c.sought = append(c.sought[:0], key...)
	return c.begin(span{c.sought, c.bounds.to}, false)
}

// SeekLT goes to the last key before the given one.
func (c *Cursor) SeekLT(key []byte) bool {
	c.sought = append(c.sought[:0], key...)
	return c.begin(span{c.bounds.from, c.sought}, true)
}

// First goes to the first key.
func (c *Cursor) First() bool { return c.begin(c.bounds, false) }

// Last goes to the last key.
func (c *Cursor) Last() bool { return c.begin(c.bounds, true) }

// Next goes from a key to the one after it.
func (c *Cursor) Next() bool {
	switch {
	case !c.valid:
		return false
	case c.reverse:
		c.sought = append(append(c.sought[:0], c.Key()...), 0)
		return c.begin(span{c.sought, c.bounds.to}, false)
	}
	// NextPrefix seeks past the old versions of a key that is written often.
	return c.arrive(!c.part.endsWith(c.Key()) && c.it.NextPrefix())
}

// Prev goes from a key to the one before it.
func (c *Cursor) Prev() bool {
	switch {
	case !c.valid:
		return false
	case !c.reverse:
		return c.SeekLT(c.Key())
	}
	return c.arrive(!c.part.single() && c.it.Prev())
}

// Key is valid until the cursor moves.
func (c *Cursor) Key() []byte { return c.it.Key() }

// ValueAndErr returns a value that is valid until the cursor moves.
func (c *Cursor) ValueAndErr() ([]byte, error) { return c.it.ValueAndErr() }

// Error is why a move has found no key, or nil if there is none.
func (c *Cursor) Error() error { return c.it.Error() }

// begin goes to the first key of a span in some direction.
func (c *Cursor) begin(in span, reverse bool) bool {
	c.reverse, c.afterGap = reverse, false
	c.rest = c.bounds.within(in)
	if c.rest.empty() {
		c.valid = false
		return false
	}
	if reverse {
		c.edge = append(c.edge[:0], c.rest.to...)
	} else {
		c.edge = append(c.edge[:0], c.rest.from...)
	}
	c.points, c.jumps = pointsOf(c.it), 0
	return c.arrive(c.enterPart())
}

// arrive completes a move. If that has left its part, it continues in the next ones.
func (c *Cursor) arrive(atKey bool) bool {
	c.valid = false
	for !atKey {
		if c.it.Error() != nil { // the rest of the part is unknown, so it is no gap
			return false
		}
		if c.afterGap {
			c.jumps++
			c.view.jumps++
			c.view.cache.chargeJump()
		}
		if c.rest.empty() {
			c.reachedEnd()
			return false
		}
		atKey = c.enterPart()
	}
	c.reached(c.Key())
	c.valid = true
	return true
}

// enterPart goes to the first key of the next part. Pebble's bound on the near side stays as it is, so
// that its shortcuts for a series of seeks keep working.
func (c *Cursor) enterPart() bool {
	c.part = c.nextPart()
	switch {
	case c.part.empty():
		return false
	case c.reverse && !c.part.single():
		c.it.SetBounds(c.part.from, c.whole.to)
		return c.it.SeekLT(c.part.to)
	}
	c.it.SetBounds(c.whole.from, c.part.to)
	return c.it.SeekGE(c.part.from)
}

// nextPart takes the keys up to the next gap from the rest, and skips that gap.
func (c *Cursor) nextPart() span {
	part := c.rest
	if c.reverse && c.afterGap {
		// The gap may stand for the old versions of the key before it. Only a forward read avoids them.
		if key, adjacent := bytes.CutSuffix(part.to, []byte{0}); adjacent {
			c.afterGap = false
			part.from, c.rest.to = key, key
			return part
		}
	}
	gap, found := c.view.gaps.next(c.rest, c.reverse)
	switch {
	case !found:
		c.rest = span{}
	case c.reverse:
		part.from, c.rest.to = gap.to, gap.from
	default:
		part.to, c.rest.from = gap.from, gap.to
	}
	c.afterGap = found
	return part
}

// reached ends the way to a live key.
func (c *Cursor) reached(key []byte) {
	after := append(append(c.spare[:0], key...), 0)
	c.spare = c.edge
	if c.reverse {
		c.passed(span{after, c.edge})
		c.edge = after[:len(key)]
	} else {
		c.passed(span{c.edge, key})
		c.edge = after
	}
}

func (c *Cursor) reachedEnd() {
	if c.reverse {
		c.passed(span{c.bounds.from, c.edge})
	} else {
		c.passed(span{c.edge, c.bounds.to})
	}
}

// passed makes a gap of the way since the last live key if that was expensive.
func (c *Cursor) passed(way span) {
	now := pointsOf(c.it)
	if c.view.worthAGap(now - c.points + c.jumps*jumpPoints) {
		c.view.found(way, now-c.points)
	}
	c.points, c.jumps = now, 0
}
