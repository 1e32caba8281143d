package mvcc

import (
	"bytes"
	"sync"
)

// A chunk ends with the record that reaches one of these sizes.
const (
	chunkRecords = 512
	chunkBytes   = 128 << 10
)

// chunk is a copy of some consecutive records. A walk cannot look anything up, so it takes turns with
// the lookups.
type chunk struct {
	data  []byte
	ends  []int  // in data, of each key and each value
	next  []byte // the key that follows, or nil at the end of the span
	limit int    // the number of records in the next read
}

var chunks = sync.Pool{New: func() any { return new(chunk) }}

// newChunk returns an empty chunk whose first read takes at most the expected number of records.
func newChunk(expected int64) *chunk {
	c := chunks.Get().(*chunk)
	*c = chunk{data: c.data[:0], ends: c.ends[:0], limit: int(min(max(expected, 1), chunkRecords))}
	return c
}

func (c *chunk) release() { chunks.Put(c) }

// read replaces the content with the first records of a span of keys, without their space.
func (c *chunk) read(records Records, space byte, span Span) {
	from, to := span.bounds(space)
	c.readFrom(records, from, to, 1)
	c.limit = chunkRecords // the caller has expected too few
}

// readFrom is read for the records in [from, to), whose keys have a common prefix of some length.
func (c *chunk) readFrom(records Records, from, to []byte, prefix int) {
	c.data = c.data[:0]
	c.ends = c.ends[:0]
	c.next = nil
	records.Walk(from, to, func(key, value []byte) bool {
		if c.len() == c.limit || len(c.data) >= chunkBytes {
			c.next = bytes.Clone(key[prefix:])
			return false
		}
		c.data = append(c.data, key[prefix:]...)
		c.ends = append(c.ends, len(c.data), len(c.data)+len(value))
		c.data = append(c.data, value...)
		return true
	})
}

func (c *chunk) len() int { return len(c.ends) / 2 }

func (c *chunk) at(i int) (key, value []byte) {
	start := 0
	if i > 0 {
		start = c.ends[2*i-1]
	}
	middle, end := c.ends[2*i], c.ends[2*i+1]
	return c.data[start:middle:middle], c.data[middle:end:end]
}

// covered returns the part of a span that the chunk has read.
func (c *chunk) covered(span Span) Span {
	if c.next != nil { // it follows another key, so it is not the single zero byte
		span.End = c.next
	}
	return span
}

// merge visits the keys of both chunks before end, with their live records, and reports whether it has
// visited all. A nil end is no bound.
func merge(live, deleted *chunk, end []byte, visit func(key, live []byte) bool) bool {
	for i, j := 0, 0; i < live.len() || j < deleted.len(); {
		var key, record []byte
		if i < live.len() {
			key, record = live.at(i)
		}
		order := -1
		if j < deleted.len() {
			gone, _ := deleted.at(j)
			order = 1
			if record != nil {
				order = bytes.Compare(key, gone)
			}
			if order > 0 {
				key, record = gone, nil
			}
		}
		if order <= 0 {
			i++
		}
		if order >= 0 {
			j++
		}
		if end != nil && bytes.Compare(key, end) >= 0 {
			break
		}
		if !visit(key, record) {
			return false
		}
	}
	return true
}
