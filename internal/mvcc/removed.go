package mvcc

// This file keeps a name that is used again from repeating the revisions of a removed namespace (NS7).

// Removed returns the state of a namespace that does not exist, and whose name last had the given one.
func Removed(last State) State { return State{removed: &last} }

// removalRevisions leaves room for a large deletion that was under way, and for the removal. A watcher that
// has seen everything then still resumes before the compacted revision, and learns that its keys are gone.
const removalRevisions = 3

// continueAfter moves a new namespace above the revisions of its predecessor, and compacts those.
func (s *store) continueAfter(last *State) {
	s.Revision = last.Revision + removalRevisions
	s.written = last.written
	if last.Copied { // its clients may know later revisions
		s.settle()
	}
	s.checkpoint = checkpoint{revision: s.Revision}
	s.purge = purgeState{}
	s.Compacted = s.Revision
	// An import keeps the numbers of its source, which may be lower. The purge of a standby would pass them
	// before they have arrived, so the compaction waits for FinishImport.
	if s.Importing {
		s.Compacted = -1
	}
}

// atFirstRevision reports whether no key has been written since the namespace was created.
func (s *State) atFirstRevision() bool {
	return s.Revision == 1 || s.checkpoint == checkpoint{revision: s.Revision} && s.imported == 0
}
