package client

import (
	"fmt"
	"slices"

	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/shardmap"
)

// StartAfter makes a scan begin after key in the scan's own order, so it paginates with any
// combination of [ByKey], [BySlot] and [Reverse]. Pass the last key of the previous page, which
// need not exist any more, and keep the selection and the order. An empty key starts at the
// beginning.
//
// Each page shows its own moment, unless it is read [At] that of the first.
//
// To watch from the first page's token afterward, read the later pages at the default
// consistency level or [AtLeast] that token. Otherwise they may be older than the token.
func StartAfter(key string) ScanOption {
	return scanOption(func(c *scanConfig) { c.startAfter, c.paged = key, true })
}

// checkStart returns why a scan cannot begin as asked, or "" if it can.
func (s *scan) checkStart() string {
	const most = defaultMaxKey // stored keys may be longer than a lowered limit
	if len(database.Key(s.startAfter)) > most {
		return fmt.Sprintf("the key of StartAfter has %d bytes, the limit for keys is %d", len(s.startAfter), most)
	}
	if len(s.tree.separator) > most {
		return fmt.Sprintf("the separator has %d bytes, the limit for keys is %d", len(s.tree.separator), most)
	}
	return ""
}

// following narrows the scan's keys to those after one. In slot order, the rest of its slot remains.
func (s *scan) following(key string) Keys {
	switch {
	case !s.bySlot:
		return s.tree.following(s.keys, key, s.reverse)
	case s.reverse:
		return s.keys.InSlots(shardmap.Arc{To: slotOf(key) + 1})
	}
	return s.keys.InSlots(shardmap.Arc{From: slotOf(key), To: shardmap.Slots})
}

// start creates the first sources of a scan that merges them, unless no key can follow the start.
func (s *scan) start() error {
	if s.bySlot && !s.consistent {
		return nil
	}
	if s.startAfter != "" {
		s.keys = s.following(s.startAfter)
	}
	if s.keys.nothing {
		return nil
	}
	t, arc := &s.client.topology, s.keys.arc()
	first := s.newSource(arc)
	s.pending = []*scanSource{first}
	if s.rescues() { // see chooseNodes
		return nil
	}
	if t.epoch() == 0 { // the first connection brings the map
		if _, _, err := first.retry.connect(s.ctx); err != nil && t.epoch() == 0 {
			return err
		}
	}
	if len(s.at.kept) > 0 {
		s.pending = s.keptSources(s.at.kept, []shardmap.Arc{arc}, s.newSource)
		return nil
	}
	// Within one shard the route is best: it leads to the leader, which answers soonest.
	r := t.lookup(arc.From)
	first.routed, first.tried = r == t.lookup(arc.To-1) && len(s.avoid) == 0, slices.Clip(s.avoid)
	if first.routed {
		first.spreadFromLeader(r)
	}
	return nil
}
