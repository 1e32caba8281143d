package watchhub

import (
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/wake"
)

// fewWatches is how many watches of a cursor are matched one by one. More use the stream's index.
const fewWatches = 16

// fallBehindLocked gives the watches of a selection their own cursor, just before a version that
// does not fit the queue. The feed must be locked.
func (s *Stream) fallBehindLocked(sub *subscription, sel *selection, version uint64) {
	s.hub.fellBack.Add(1)
	reader, err := sub.feed.reader.Fork(version - 1)
	if err != nil {
		s.endLocked(sub.live, sel.slots, sel.watches, version-1, err)
		return
	}
	c := s.newCursorLocked(sub.feed.shard)
	c.slots, c.version = sel.slots, version-1
	c.list(sel.watches...)
	s.chargeLocked(memberBytes * len(c.watches))
	moveLocked(c.watches, c.slots, sub.live, c)
	s.followLocked(c, sub, reader)
}

// followLocked lets a cursor catch up through its own reader.
func (s *Stream) followLocked(c *cursor, sub *subscription, reader Reader) {
	c.sub, c.reader, c.release = sub, reader, func() {}
	if slices.ContainsFunc(c.watches, (*watch).retains) {
		c.release = reader.Retain()
	}
	sub.behind++
	s.behind = append(s.behind, c)
	s.pacer.interruptLocked()
	wake.Up(s.wake)
}

// catchUp gives one turn to the first cursor that is behind.
//
// A busy feed would always be a little ahead of a cursor that runs beside it, so the last turn locks
// the feed. The earlier ones do not, because they would delay the live watches.
func (s *Stream) catchUp(c *cursor) {
	f, locked := c.sub.feed, c.near
	if locked {
		f.mu.Lock()
		defer f.mu.Unlock()
	}
	reached, err := s.replay(c, f.upTo.Load())
	if c.near = reached; reached && locked {
		err = f.err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case err != nil:
		s.endLocked(c, c.slots, c.watches, c.version, err)
		s.dropCursorLocked(c)
	case c.pieces == 0:
		s.dropCursorLocked(c)
	case reached && locked:
		s.joinLocked(c, c.sub)
	case reached || len(c.taken) > 0: // it stays first, so that only one cursor holds what it has read
		return
	default:
		s.behind = append(s.behind, c)
		s.shiftBehindLocked()
		return
	}
	c.release()
	c.sub.behind--
	s.shiftBehindLocked()
}

func (s *Stream) shiftBehindLocked() {
	s.behind[0] = nil
	s.behind = s.behind[1:]
}

// replay queues a limited amount of a cursor's changes, none of them after goal.
func (s *Stream) replay(c *cursor, goal uint64) (reached bool, err error) {
	m := newMatcher()
	defer m.release()
	queued := 0
	for mayTake := true; c.version < goal; {
		switch {
		case len(c.taken) > 0 && c.taken[0][0].Version > goal:
			s.setVersion(c, goal)
		case len(c.taken) > 0 && queued < takeBytes:
			bytes, err := s.replaySet(m, c)
			if queued += bytes; err != nil {
				return false, err
			}
		case len(c.taken) == 0 && c.version < c.reader.UpTo():
			s.setVersion(c, min(goal, c.reader.UpTo()))
		case len(c.taken) == 0 && mayTake:
			mayTake = false
			// At the end of a buffer, the reader may advance and fail at once.
			if c.taken, err = c.reader.Take(takeBytes); err != nil && c.reader.UpTo() < goal {
				return false, err
			}
		default:
			return false, nil
		}
	}
	return true, nil
}

func (s *Stream) setVersion(c *cursor, version uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.version = version
}

// replaySet queues the next version that a cursor has read, and returns the bytes that it queued.
func (s *Stream) replaySet(m *matcher, c *cursor) (int, error) {
	first, rest := cutVersion(c.taken[0])
	m.set.reset(first, c.sub.feed.slots)
	if m.hits = m.hits[:0]; len(c.watches) > fewWatches {
		m.hits = s.index.match(m.set.keys, m.hits)
	} else {
		for _, w := range c.watches {
			m.hits = w.match(m.set.keys, m.hits)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	bytes := 0
	if selections := m.selectFor(c, m.hits); len(selections) > 0 { // a cursor that is behind has one arc
		if m.set.mixesTxns(selections[0].wanted) { // WH5
			return 0, kverr.New(kverr.Compacted, "shard %d cannot replay version %d, which two shards used before they merged", c.shard, m.set.version())
		}
		if e, ok := m.event(&selections[0]); ok {
			if bytes = s.chargeFor(&e); !s.memory.Hold(bytes, 0) {
				return 0, s.noMemory()
			}
			s.pushLocked(e)
		}
	}
	if c.version, c.taken[0] = m.set.version(), rest; len(rest) == 0 {
		c.taken[0], c.taken = nil, c.taken[1:]
	}
	return bytes, nil
}
