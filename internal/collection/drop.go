package collection

import (
	"bytes"
	"iter"
	"slices"
)

// This file deletes spans of records without visiting them (docs/design/collections.md).

// dropSteps is the cost of a range deletion. Each earlier one in the same overlay adds accessSteps, because
// every read has to pass them all.
const dropSteps = 256

// dropRecords deletes all records of a span. Later writes into the span are not affected. Many range
// deletions slow down the reads of the whole node, so it is only for spans with many records.
func (r *run) dropRecords(s span) {
	steps := dropSteps
	for range r.records.masks {
		steps += accessSteps
	}
	if !s.empty() && r.spendSteps(steps, s.from, s.to) {
		r.records.drop(s)
	}
}

// Dropped yields the spans [from, to) whose records must be deleted before those of Written are stored.
func (c *Collection) Dropped() iter.Seq2[[]byte, []byte] {
	return func(yield func(from, to []byte) bool) {
		c.records.masks(func(m *mask) bool { return yield(m.from, m.to) })
	}
}

func (o *overlay) drop(s span) {
	if o.base != nil {
		o.base = &mask{s, o.base}
	}
	for {
		rec, found := o.first(s.from, s.to, false)
		if !found {
			return
		}
		o.written.Delete(rec)
	}
}

// masks yields the dropped spans, the latest first.
func (o *overlay) masks(yield func(*mask) bool) {
	m, masked := o.base.(*mask)
	for masked && yield(m) {
		m, masked = m.below.(*mask)
	}
}

// mask is a Store without the records of a span. It is immutable, so clones can share it.
type mask struct {
	span
	below Store
}

func (m *mask) Get(key []byte) (value []byte, found bool, err error) {
	if m.covers(key) {
		return nil, false, nil
	}
	return m.below.Get(key)
}

func (m *mask) Walk(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	before, after := span{from, to}, span{from, to}
	if bytes.Compare(m.from, to) < 0 {
		before.to = m.from
	}
	if bytes.Compare(m.to, from) > 0 {
		after.from = m.to
	}
	parts := slices.DeleteFunc([]span{before, after}, span.empty)
	if reverse {
		slices.Reverse(parts)
	}
	for _, part := range parts {
		more := true
		err := m.below.Walk(part.from, part.to, reverse, func(key, value []byte) bool {
			more = visit(key, value)
			return more
		})
		if err != nil || !more {
			return err
		}
	}
	return nil
}

func (s span) covers(key []byte) bool {
	return bytes.Compare(s.from, key) <= 0 && bytes.Compare(key, s.to) < 0
}
