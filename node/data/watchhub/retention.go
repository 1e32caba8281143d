package watchhub

import "github.com/ringfort/ringfort/internal/kverr"

// This file keeps expired and purged changes from clients, wherever a node still holds them (WH7).

// hiddenUpTo returns the highest version that a cursor must not replay.
func (h *Hub) hiddenUpTo(c *cursor) (uint64, error) {
	if h.opts.History == nil {
		return 0, nil
	}
	expired, known := h.opts.History.Expired(c.shard, c.fromTime)
	if c.fromTime && !known {
		return 0, kverr.New(kverr.Unavailable, "this replica of shard %d does not know the shard's time yet; retry or watch another replica", c.shard)
	}
	return max(expired, h.opts.History.Purged(c.slots)), nil
}

// checkOldest refuses a start from a time at once, before other shards have sent events. Without
// history files, a change buffer keeps expired changes for tokens.
func (h *Hub) checkOldest(c *cursor, reader Reader) error {
	hidden, err := h.hiddenUpTo(c)
	if err != nil || c.version >= hidden {
		return err
	}
	ahead, err := reader.Fork(c.version)
	if err != nil {
		return nil // the replay looks in the files
	}
	if next, _ := ahead.Take(1); len(next) > 0 && next[0][0].Version <= hidden {
		return kverr.CompactedBefore(c.version, hidden)
	}
	return nil
}

// CheckPurged must be called before events are sent, since they may have waited for a slow client. After
// an error the stream must be closed. Its watches resume from their positions, or find them compacted.
func (h *Hub) CheckPurged(events []Event) error {
	files := h.opts.History
	for i := range events {
		if e := &events[i]; files != nil && e.Set != nil && e.Version <= files.Purged(e.Slots) {
			return kverr.New(kverr.Unavailable, "changes that were waiting for this client have been purged; resume the watches from their positions")
		}
	}
	return nil
}
