package etcddiff

import (
	"bytes"
	"math"
	"slices"
)

// This file draws the fields of requests. They come from small sets, so that requests meet each other.

// mistakes is the number of fields of which about one is invalid.
const mistakes = 80

func (r *run) key() (key []byte) {
	switch {
	case r.oneIn(3 * mistakes):
		return nil
	case r.oneIn(200):
		return bytes.Repeat([]byte("b"), pick(r, 255, 256, 5000))
	}
	for range 1 + r.IntN(3) {
		key = append(key, pick[byte](r, 'a', 'a', 'b', '/', 0, 0xff))
	}
	return key
}

// span returns a single key, except once in so many times.
func (r *run) span(rangeOneIn int) (key, end []byte) {
	key = r.key()
	if !r.oneIn(rangeOneIn) || len(key) == 0 {
		return key, nil
	}
	switch r.IntN(8) {
	case 0:
		return []byte{0}, []byte{0}
	case 1:
		return key, []byte{0}
	case 2, 3:
		return key, r.key() // which may be before the key
	case 4:
		return key, pick(r, key, append(slices.Clone(key), 0))
	}
	return key[:1], []byte{key[0] + 1}
}

// value returns some on both sides of the size up to which a namespace keeps a copy with the key.
func (r *run) value() []byte {
	size := pick(r, 0, 1, 1, 2, 2, 3, 10, 255, 256, 257, 700)
	return bytes.Repeat([]byte{pick[byte](r, 'x', 'y', 0, 0xff)}, size)
}

// someRevision prefers the ends of the history.
func (r *run) someRevision() int64 {
	switch r.IntN(12) {
	case 0:
		return pick[int64](r, -2, -1, 0, 1, math.MinInt64, math.MaxInt64)
	case 1, 2:
		return r.compacted - 1 + r.Int64N(3)
	case 3, 4, 5:
		return r.revision + 1 - r.Int64N(5)
	}
	return r.compacted + r.Int64N(r.revision-r.compacted+1)
}

// rareRevision returns 0, except once in so many times.
func (r *run) rareRevision(oneIn int) int64 {
	if r.oneIn(oneIn) {
		return r.someRevision()
	}
	return 0
}

func (r *run) leaseID() int64 {
	return pick[int64](r, 1, 2, 255, 256, -1, math.MaxInt64, math.MinInt64)
}

// enum returns one of the first n numbers, or one that the API does not define.
func (r *run) enum(n int32) int32 {
	if r.oneIn(mistakes) {
		return pick(r, -1, n, 256)
	}
	return r.Int32N(n)
}
