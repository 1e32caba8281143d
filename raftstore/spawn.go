package raftstore

// spawn runs f in a goroutine that Stop waits for, unless Stop has begun. It is for callers that Stop
// does not wait for first, such as a peer's request: they must not add to a WaitGroup whose Wait may
// be returning.
func (s *Store) spawn(f func()) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if !s.mu.stopped {
		s.restarts.Go(f)
	}
}
