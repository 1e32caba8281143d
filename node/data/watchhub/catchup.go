package watchhub

import (
	"slices"

	"github.com/ringfort/ringfort/internal/kverr"
)

// fewWatches is how many watches of a cursor are matched one by one. More use the stream's index.
const fewWatches = 16

// fallBehindLocked gives the watches of a selection their own cursor, just before a version that
// does not fit the queue. The feed must be locked.
func (s *Stream) fallBehindLocked(sub *subscription, sel *selection, version uint64) {
	s.hub.fellBack.Add(1)
	reader, err := sub.feed.reader.Fork(version - 1)
	if s.hub.filesMayHave(err) {
		reader, err = nil, nil
	}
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

// followLocked lets a cursor catch up. It has no reader if its position is only in the files.
func (s *Stream) followLocked(c *cursor, sub *subscription, reader Reader) {
	c.sub = sub
	if reader != nil {
		c.attach(reader)
	}
	sub.behind++
	s.behind = append(s.behind, c)
	s.wakeLocked()
}

func (c *cursor) attach(reader Reader) {
	c.reader = reader
	if slices.ContainsFunc(c.watches, (*watch).retains) {
		c.release = reader.Retain()
	}
}

// detach lets go of the change buffer, and of all that the cursor has read.
func (c *cursor) detach() {
	if c.release != nil {
		c.release()
	}
	c.reader, c.release, c.taken, c.inPage = nil, nil, nil, false
}

// take reads the next changes from the change buffer, to which a cursor returns as soon as it can.
func (c *cursor) take() (err error) {
	c.inPage = false
	if c.reader == nil {
		reader, err := c.sub.feed.reader.Fork(c.version)
		if err != nil {
			return err
		}
		c.attach(reader)
	}
	c.taken, err = c.reader.Take(takeBytes)
	c.takenUpTo = c.reader.UpTo()
	return err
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
	needsPage := len(c.taken) == 0 && s.hub.filesMayHave(err)
	if c.near = reached; reached && locked {
		err = f.err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case needsPage:
		s.awaitPageLocked(c)
	case err != nil || c.pieces == 0:
		s.abandonLocked(c, err)
	case reached && locked:
		s.joinLocked(c, c.sub)
		c.detach()
		c.sub.behind--
	case reached || len(c.taken) > 0: // it stays first, so that only one cursor holds what it has read
		return
	default:
		s.behind = append(s.behind, c)
	}
	shift(&s.behind)
}

// abandonLocked drops a cursor that is behind, and ends the pieces that it still has.
func (s *Stream) abandonLocked(c *cursor, why error) {
	s.endLocked(c, c.slots, c.watches, c.version, why)
	s.dropCursorLocked(c)
	c.detach()
	c.sub.behind--
}

// shift removes and returns the first cursor of a queue.
func shift(queue *[]*cursor) *cursor {
	first := (*queue)[0]
	(*queue)[0] = nil
	*queue = (*queue)[1:]
	return first
}

// replay queues a limited amount of a cursor's changes, none of them after goal.
func (s *Stream) replay(c *cursor, goal uint64) (reached bool, err error) {
	hidden, err := s.hub.hiddenUpTo(c)
	if err != nil {
		return false, err
	}
	m := newMatcher()
	defer m.release()
	queued := 0
	for mayTake := true; c.version < goal; {
		switch {
		case len(c.taken) > 0 && c.taken[0][0].Version > goal:
			s.setVersion(c, goal)
		case len(c.taken) > 0 && queued < takeBytes:
			bytes, err := s.replaySet(m, c, hidden)
			if queued += bytes; err != nil {
				return false, err
			}
		case len(c.taken) == 0 && c.version < c.takenUpTo:
			s.setVersion(c, min(goal, c.takenUpTo))
		case len(c.taken) == 0 && mayTake:
			mayTake = false
			// At the end of a buffer, the reader may advance and fail at once.
			if err := c.take(); err != nil && c.takenUpTo < goal {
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
func (s *Stream) replaySet(m *matcher, c *cursor, hidden uint64) (int, error) {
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
	if m.set.flushes {
		s.endAtFlushLocked(c, &m.set)
	}
	bytes := 0
	if selections := m.selectFor(c, m.hits); len(selections) > 0 { // a cursor that is behind has one arc
		if m.set.mixesTxns(selections[0].wanted) { // WH5
			return 0, kverr.New(kverr.Compacted, "shard %d cannot replay version %d, which two shards used before they merged", c.shard, m.set.version())
		}
		if e, ok := m.event(&selections[0]); ok {
			if e.Version <= hidden { // WH7
				return 0, kverr.CompactedBefore(c.version, hidden)
			}
			bytes, e.inPage = e.Bytes(), c.inPage
			if e.inPage { // the page has been admitted, and must not keep its own events out
				s.memory.Adjust(s.chargeFor(&e))
			} else if !s.memory.Hold(s.chargeFor(&e), 0) {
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
