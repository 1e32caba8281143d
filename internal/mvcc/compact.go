package mvcc

import "bytes"

// Compact makes the revisions before one unreadable. [Purge] then frees their space.
type Compact struct{ Revision int64 }

func (*Compact) kind() kind      { return kindCompact }
func (r *Compact) code(c *codec) { c.int(&r.Revision) }

// Effect implements Request.
func (*Compact) Effect() Effect { return Removes }

func (r *Compact) run(s *store) (Response, error) {
	if r.Revision <= s.Compacted {
		return Response{}, ErrCompacted
	}
	if r.Revision > s.Revision {
		return Response{}, ErrFutureRevision
	}
	s.compact(r.Revision)
	return Response{Revision: s.Revision}, nil
}

// compact lets the purge visit the last compacted revision again, because that has kept its deletions.
func (s *State) compact(revision int64) {
	if revision <= s.Compacted {
		return
	}
	if s.purge.next.Revision >= s.Compacted {
		s.purge.next = Position{Revision: max(s.Compacted, 0)}
	}
	s.purge.due = true
	s.Compacted = revision
}

// checkpoint is the revision that a namespace had at a shard time. With the time 0, it is the first revision
// of one that has replaced a removed namespace.
type checkpoint struct{ revision, time int64 }

// retentionSlack is the share of RetainRevisions by which the history grows between two compactions.
const retentionSlack = 10

// retain compacts what the limits no longer keep. It runs before each write, so an idle namespace needs no
// timer. RetainFor keeps between one and two periods of writes.
func (s *store) retain() {
	limits := s.Limits
	target := s.Revision - limits.RetainRevisions
	if limits.RetainFor == 0 {
		if limits.RetainRevisions > 0 && target-max(s.Compacted, 1) > limits.RetainRevisions/retentionSlack {
			s.compact(target)
		}
		return
	}
	if s.now-s.checkpoint.time < limits.RetainFor.Microseconds() {
		return
	}
	if s.now-s.written < limits.RetainFor.Microseconds() { // otherwise all revisions are old enough
		target = min(target, s.checkpoint.revision)
	}
	s.checkpoint = checkpoint{s.Revision, s.now}
	if target > 1 {
		s.compact(target)
	}
}

// purgeState is the progress of the purge. Like the size, it is not part of a copy.
type purgeState struct {
	due  bool
	next Position
}

// NeedsPurge reports whether Purge has work.
func (s *State) NeedsPurge() bool { return s.purge.due }

// Purged reports whether the space that a compaction to a revision frees is free.
func (s *State) Purged(revision int64) bool { return !s.purge.due || s.purge.next.Revision > revision }

// One step of a purge ends with the event that reaches one of these sizes.
const (
	purgeEvents = 1024
	purgeSteps  = 64 << 10
)

// Purge deletes some of the records that only compacted revisions need. It follows the log, so its work is
// proportional to the writes, and not to the size of the namespace.
func Purge(state *State, records Records) {
	s := store{State: state, records: records}
	type change struct {
		at      Position
		key     []byte
		deleted bool
	}
	var changes []change
	lastStep := records.Steps() + purgeSteps
	end := Position{Revision: s.Compacted + 1}
	s.purge.due = false
	records.Walk(eventKey(s.purge.next), eventKey(end), func(key, record []byte) bool {
		var kv KeyValue
		s.purge.due = len(changes) == purgeEvents || len(changes) > 0 && records.Steps() >= lastStep
		if s.purge.due {
			end = s.positionOf(key)
		} else if s.parse(record, &kv) {
			changes = append(changes, change{s.positionOf(key), bytes.Clone(kv.Key), kv.Version == 0})
		}
		return !s.purge.due
	})
	s.purge.next = end
	lastStep = records.Steps() + purgeSteps
	for _, c := range changes {
		if records.Steps() >= lastStep { // the replaced values were large
			s.purge = purgeState{due: true, next: c.at}
			return
		}
		s.purgeEvent(c.at, c.key, c.deleted)
	}
}

// purgeEvent removes the version that an event has ended, and the event itself if it is a deletion. A watch
// may still begin at the compacted revision, so the events of that one stay.
func (s *store) purgeEvent(at Position, key []byte, deleted bool) {
	var ended version
	replaced := replacedKey(key, at)
	if s.load(replaced, &ended) && ended.Revision < s.Compacted {
		s.records.Delete(replaced)
		s.erase(eventKey(ended.Position))
	}
	if !deleted || at.Revision == s.Compacted {
		return
	}
	s.erase(eventKey(at))
	var last Position
	if s.load(keyIn(spaceDeleted, key), &last) && last == at {
		s.records.Delete(keyIn(spaceDeleted, key))
	}
}
