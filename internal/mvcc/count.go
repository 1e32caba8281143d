package mvcc

// This file counts keys without visiting them. Every range has a count, also one with a limit, so reading
// a large span in pages would otherwise take quadratic time.

// recount is called for each change of a live record.
func (s *store) recount(key []byte, existed, exists bool) {
	if existed == exists {
		return
	}
	delta := int64(1)
	if existed {
		delta = -1
	}
	s.Keys += delta
	s.records.Recount(key, delta)
}

// maxUndoSteps bounds the events that count reads.
const maxUndoSteps = 256 << 10

// count returns the number of keys in a span with an End at a revision. It counts the present, and undoes
// the events since. It gives up where visiting the keys would be less work.
func (s *store) count(span Span, revision int64) (n int64, counted bool) {
	n = s.records.Count(span.bounds(spaceLive))
	if !s.isPast(revision) {
		return n, true
	}
	if s.Revision-revision > n {
		return 0, false
	}
	counted = true
	lastStep := s.records.Steps() + maxUndoSteps
	var kv KeyValue
	s.records.Walk(eventKey(Position{Revision: revision + 1}), []byte{spaceEvent + 1}, func(_, record []byte) bool {
		if s.parse(record, &kv) && span.Contains(kv.Key) {
			switch kv.Version {
			case 0:
				n++
			case 1:
				n--
			}
		}
		counted = s.records.Steps() < lastStep
		return counted
	})
	return n, counted
}
