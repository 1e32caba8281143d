package gaps

import "github.com/cockroachdb/pebble/v2"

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
	if !exists && it.Error() == nil && v.worthAGap(points) {
		v.found(spanOf(key), points)
	}
	return exists
}

// Walk visits the records in [from, to) until visit returns false. Like a [Cursor], it changes the
// iterator's bounds.
func (v *View) Walk(it *pebble.Iterator, from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	v.refresh()
	before := pointsOf(it)
	defer func() { v.cache.points.Add(pointsOf(it) - before) }()
	c := v.cursor(it, span{from, to})
	for ok := c.begin(c.whole, reverse); ok; {
		value, err := c.ValueAndErr()
		if err != nil || !visit(c.Key(), value) {
			return err
		}
		if reverse {
			ok = c.Prev()
		} else {
			ok = c.Next()
		}
	}
	return c.Error()
}
