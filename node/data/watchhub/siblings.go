package watchhub

import (
	"cmp"
	"slices"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// siblings are the waiting cursors of the same watches in one shard, the oldest position first. A watch
// has one for each former boundary (WH5), although most history files cover the whole shard. So
// siblings advance together and share their pages, or each would read those files again.
type siblings []sibling

// sibling has a copy of a cursor's position, which can be used without the stream's lock.
type sibling struct {
	cursor  *cursor
	slots   shardmap.Arc
	version uint64
	changes []state.Change // its share of a page
}

// nextSiblings returns the siblings whose turn it is, and moves them to the end of the queue.
func (p *pager) nextSiblings() siblings {
	first := p.waiting[0]
	var group siblings
	others := p.waiting[:0]
	for _, c := range p.waiting {
		if c.sub == first.sub && c.pieces > 0 && slices.Equal(c.watches, first.watches) {
			group = append(group, sibling{cursor: c, slots: c.slots, version: c.version})
		} else {
			others = append(others, c)
		}
	}
	p.waiting = others
	for _, s := range group {
		p.waiting = append(p.waiting, s.cursor)
	}
	slices.SortStableFunc(group, func(a, b sibling) int { return cmp.Compare(a.version, b.version) })
	return group
}

// slots returns the smallest arc that contains all siblings.
func (group siblings) slots() shardmap.Arc {
	all := group[0].slots
	for _, s := range group[1:] {
		all.From = min(all.From, s.slots.From)
		all.To = max(all.To, s.slots.To)
	}
	return all
}

// share divides a page that was read for the first sibling. It returns that one, and all others that the
// page lets advance.
func (group siblings) share(page Page) siblings {
	if len(group) == 1 {
		group[0].changes = page.Changes
		return group
	}
	slots := make([]shardmap.Slot, len(page.Changes))
	for i := range page.Changes {
		slots[i] = shardmap.SlotOf(page.Changes[i].Key)
	}
	var served siblings
	for n, s := range group {
		covered := page.Slots.From <= s.slots.From && s.slots.To <= page.Slots.To
		advances := covered && s.version < page.UpTo
		if n > 0 && !advances {
			continue
		}
		for i, slot := range slots {
			if s.slots.Contains(slot) && page.Changes[i].Version > s.version {
				s.changes = append(s.changes, page.Changes[i])
			}
		}
		served = append(served, s)
	}
	return served
}
