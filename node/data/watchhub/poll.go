package watchhub

// Poll queues the position of each piece of a watch that has started, after the changes up to it (WH2).
// A client that waits for a version then needs neither the next heartbeat nor its other watches.
// AwaitRoom must be called before.
func (s *Stream) Poll(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w := s.watches[id]
	if w == nil {
		return
	}
	for _, p := range w.pieces {
		if version := s.cursors[p.cursor].position(); version > 0 {
			s.pushControlLocked(Event{IDs: w.id[:], Slots: p.slots, Version: version, Polled: true})
		}
	}
}

// position returns the version up to which all changes have been queued, or 0 before the start.
func (c *cursor) position() uint64 {
	switch {
	case c.sub == nil:
		return 0
	case c == c.sub.live: // a feed advances only after it has dispatched, so it need not be locked
		return c.sub.feed.upTo.Load()
	}
	return c.version
}
