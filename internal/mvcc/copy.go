package mvcc

// This file rebuilds a namespace from the records and states of another, as restores and standbys do.

// ValidRecord reports whether a namespace can have a record with this key.
func ValidRecord(key []byte) bool {
	return len(key) > 0 && (key[0] == spaceLive || spaceDeleted <= key[0] && key[0] < spaceEnd)
}

// CopyRecord sets or deletes one record.
func CopyRecord(state *State, records Records, key, value []byte, deleted bool) {
	s := store{State: state, records: records}
	if chargedBytes(key, nil) > 0 {
		s.erase(key)
	}
	if key[0] == spaceLive {
		_, existed := records.Get(key)
		s.recount(key, existed, !deleted)
	}
	if deleted {
		records.Delete(key)
	} else {
		s.insert(key, value)
	}
}

// CopyState adopts the state of the original. Each copy purges by itself, so it keeps its own counts and
// its own progress.
func (s *State) CopyState(original State) {
	own := *s
	if !own.Exists() {
		own.Compacted = -1
	}
	*s = original
	s.Bytes = own.Bytes
	s.Keys = own.Keys
	s.purge = own.purge
	s.Compacted = own.Compacted
	s.compact(original.Compacted)
	s.Copied = true
	s.Succeed(own)
}

// Succeed makes the next raise also pass all revisions of a namespace that this one has replaced.
func (s *State) Succeed(replaced State) {
	if replaced.Exists() {
		s.written = min(s.written, replaced.written+(s.Revision-replaced.Revision)*revisionMicros)
	}
}

const (
	// A namespace gives out less than one revision in revisionMicros, since each takes longer to apply.
	revisionMicros = 4
	// clockMargin covers a clock that is behind, in µs. If it is further behind, the raise is blindRaise.
	clockMargin = 60_000_000
	blindRaise  = 1 << 20
	// firstMicros precedes the creation of all namespaces. It is the beginning of 2027.
	firstMicros = 1_798_761_600_000_000
)

// settle raises the revision above all that a lost history can have reached, and compacts everything
// before it, so that clients list again (NS4). A fixed or minimum amount would repeat revisions when the
// same backup is restored twice, so the amount follows the time since the last known write.
func (s *store) settle() {
	horizon := s.now + clockMargin
	if horizon < s.written {
		s.Revision += blindRaise
	} else {
		s.Revision += (horizon-s.written)/revisionMicros + 1
	}
	// The later of two restores must win, also if its backup is newer and it knows nothing of the first.
	s.Revision = max(s.Revision, (horizon-firstMicros)/revisionMicros)
	s.written = horizon // the next raise must not add the margin again
	s.compact(s.Revision)
	s.Copied = false
}
