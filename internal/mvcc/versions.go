package mvcc

import (
	"bytes"
	"math"
	"slices"
)

// This file finds the versions of keys at a revision.

// Span selects keys as etcd does: only Key if End is empty, all from Key on if End is one zero byte, and
// otherwise those in [Key, End).
type Span struct{ Key, End []byte }

// Everything is the span of all keys.
var Everything = Span{Key: []byte{0}, End: []byte{0}}

func (s *Span) code(c *codec) {
	c.bytes(&s.Key)
	c.bytes(&s.End)
}

// Unbounded reports whether the span has all keys from Key on.
func (s Span) Unbounded() bool { return len(s.End) == 1 && s.End[0] == 0 }

// bounds returns the records of a span with an End in one space.
func (s Span) bounds(space byte) (from, to []byte) {
	if s.Unbounded() {
		return keyIn(space, s.Key), []byte{space + 1}
	}
	return keyIn(space, s.Key), keyIn(space, s.End)
}

// Contains reports whether a key is in the span.
func (s Span) Contains(key []byte) bool {
	if len(s.End) == 0 {
		return bytes.Equal(key, s.Key)
	}
	return bytes.Compare(s.Key, key) <= 0 && (s.Unbounded() || bytes.Compare(key, s.End) < 0)
}

// each visits the keys of a span in order, until visit returns false. The version is nil for a key that
// did not exist at the revision, so that the caller can bound the work. Both are valid during that call,
// which may use the records. The caller expects to visit at most so many keys.
func (s *store) each(span Span, revision, expected int64, visit func(key []byte, v *version) bool) {
	var v version
	resolve := func(key, live []byte) bool {
		if s.versionAt(key, live, revision, &v) {
			return visit(key, &v)
		}
		return visit(key, nil)
	}
	if len(span.End) == 0 {
		live, _ := s.records.Get(keyIn(spaceLive, span.Key))
		resolve(span.Key, bytes.Clone(live))
		return
	}
	live, deleted := newChunk(expected), newChunk(expected)
	defer live.release()
	defer deleted.release()
	for more := true; more; {
		live.read(s.records, spaceLive, span)
		next := live.next
		if s.isPast(revision) {
			deleted.read(s.records, spaceDeleted, live.covered(span))
			if deleted.next != nil {
				next = deleted.next
			}
		}
		more = merge(live, deleted, next, resolve) && next != nil
		span.Key = next
	}
}

// isPast reports whether the records have changes after a revision.
func (s *store) isPast(revision int64) bool {
	return revision < s.current() || s.Deleting && s.events == 0
}

// versionAt finds the version of a key at a revision, given its live record if it has one.
func (s *store) versionAt(key, live []byte, revision int64, v *version) bool {
	*v = version{}
	if live != nil && s.parse(live, v) && v.Revision <= revision {
		return true
	}
	if !s.isPast(revision) {
		return false
	}
	return s.replacedAfter(key, revision, v)
}

// replacedAfter finds the version of a key that was current at a revision and is not any more.
func (s *store) replacedAfter(key []byte, revision int64, v *version) (found bool) {
	*v = version{}
	from := replacedKey(key, Position{Revision: revision + 1})
	to := replacedKey(key, Position{Revision: math.MaxInt64})
	s.records.Walk(from, to, func(_, record []byte) bool {
		found = s.parse(record, v) && v.Revision <= revision
		return false
	})
	return found
}

// live returns the current version of a key, or nil.
func (s *store) live(key []byte) *version {
	var v version
	if !s.load(keyIn(spaceLive, key), &v) {
		return nil
	}
	v.value = bytes.Clone(v.value)
	return &v
}

// valueOf returns the value of a version, which is valid until the records are used again.
func (s *store) valueOf(v *version) []byte {
	if v.inline {
		return v.value
	}
	var put KeyValue
	if !s.load(eventKey(v.Position), &put) {
		s.records.Fail(ErrInconsistent)
	}
	return put.Value
}

// keep returns a copy of a version for the response.
func (s *store) keep(key []byte, v *version, withValue bool) KeyValue {
	kv := v.keyValue(key)
	if withValue {
		kv.Value = s.valueOf(v)
	}
	return s.copyOf(kv)
}

// copyOf charges a key to the response, and copies its bytes.
func (s *store) copyOf(kv KeyValue) KeyValue {
	if !s.records.Keep(kv.Size()) {
		return KeyValue{}
	}
	if size := len(kv.Key) + len(kv.Value); size > cap(s.kept)-len(s.kept) {
		s.kept = make([]byte, 0, max(size, min(4*cap(s.kept), maxKeptBlock)))
	}
	kv.Key = s.appendKept(kv.Key)
	kv.Value = s.appendKept(kv.Value)
	return kv
}

// maxKeptBlock bounds the blocks that the keys of a response share.
const maxKeptBlock = 64 << 10

func (s *store) appendKept(b []byte) []byte {
	start := len(s.kept)
	s.kept = append(s.kept, b...)
	return slices.Clip(s.kept[start:])
}
