package client

import (
	"fmt"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/shardmap"
)

// StartAfter makes a scan begin after key in the scan's own order, so it paginates with any
// combination of [ByKey], [BySlot] and [Reverse]. Pass the last key of the previous page, which
// need not exist any more, and keep the selection and the order. An empty key starts at the
// beginning.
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

// start creates the first source, unless no key can follow the start.
func (s *scan) start() error {
	s.order = kvv1.ScanOrder_SCAN_ORDER_KEY
	if s.bySlot || s.keys.one { // within a slot the orders are the same
		s.order = kvv1.ScanOrder_SCAN_ORDER_SLOT
	}
	if s.startAfter != "" && !s.bySlot {
		s.keys = s.tree.following(s.keys, s.startAfter, s.reverse)
	}
	if s.keys.nothing {
		return nil
	}
	src := s.newSource(s.keys.arc())
	s.pending = []*scanSource{src}
	if s.bySlot {
		src.lastKey = []byte(s.startAfter) // as if the scan had been interrupted there
		return nil
	}
	return s.chooseService(src)
}

// chooseService decides whether a scan in key order reads from nodes or from shards. Even a single
// slot is read from its node, whose streams are reused. A rescue reads from shards, because that asks
// their leaders first.
func (s *scan) chooseService(first *scanSource) error {
	t, arc := &s.client.topology, s.keys.arc()
	if s.rescues() {
		return nil
	}
	if t.epoch() == 0 { // the first connection brings the map, and with it the cluster version
		if _, _, err := first.retry.connect(s.ctx); err != nil && t.epoch() == 0 {
			return err
		}
	}
	if s.forCheck {
		if err := s.client.requireRangeChecks(s.verb); err != nil {
			return err
		}
	}
	s.ranges = feature.KeyIndex.EnabledAt(t.level()) || s.forCheck
	if len(s.at.kept) > 0 {
		s.pending = s.keptSources(s.at.kept, []shardmap.Arc{arc}, s.newSource)
		return nil
	}
	// Within one shard the route is best: it leads to the leader, which answers soonest.
	if s.ranges && t.lookup(arc.From) != t.lookup(arc.To-1) {
		first.routed = false
		first.assign(share{slots: []shardmap.Arc{arc}})
	}
	return nil
}
