package watchhub

import (
	"cmp"
	"slices"
	"sync"

	"github.com/ringfort/ringfort/shardmap"
)

// matcher is the working memory for turning a set into events. It is pooled, because its size
// depends on the number of matches, and every feed would otherwise keep its largest.
type matcher struct {
	set        set
	hits       []hit
	groups     []group
	selections []selection
}

// group is the hits of one stream.
type group struct {
	sub  *subscription
	hits []hit
}

// selection is what the watches of one stream want of a set, within one arc.
type selection struct {
	slots      shardmap.Arc
	watches    []*watch
	wanted     bitset
	detail     detail
	deliveries int // the sum of the changes that each watch wants
}

var matchers = sync.Pool{New: func() any { return &matcher{set: set{masks: make(map[maskKey]bitset)}} }}

func newMatcher() *matcher { return matchers.Get().(*matcher) }

func (m *matcher) release() {
	m.set.reset(nil, shardmap.Arc{})
	matchers.Put(m)
}

// extend lengthens a slice by an element that may have been used before, to reuse its memory.
func extend[T any](s *[]T) *T {
	*s = slices.Grow(*s, 1)[:len(*s)+1]
	return &(*s)[len(*s)-1]
}

// groupHits sorts the hits by subscription, and drops those of streams that have no live one.
func (m *matcher) groupHits(subs map[*Stream]*subscription) []group {
	m.groups = m.groups[:0]
	var stream *Stream
	var sub *subscription
	for _, h := range m.hits {
		if h.watch.stream != stream {
			stream, sub = h.watch.stream, subs[h.watch.stream]
		}
		if sub == nil || !sub.mayBeLive {
			continue
		}
		if sub.group >= len(m.groups) || m.groups[sub.group].sub != sub {
			sub.group = len(m.groups)
			g := extend(&m.groups)
			g.sub, g.hits = sub, g.hits[:0]
		}
		g := &m.groups[sub.group]
		g.hits = append(g.hits, h)
	}
	return m.groups
}

// selectFor returns what the pieces on a cursor want of the set. The cursor's stream must be locked.
func (m *matcher) selectFor(c *cursor, hits []hit) []selection {
	m.selections = m.selections[:0]
	severalRanges := false
	for _, h := range hits {
		w := h.watch
		severalRanges = severalRanges || len(w.Ranges) > 1
		from, to := w.overlapping(m.set.slots)
		for _, p := range w.pieces[from:to] {
			if p.cursor == c.id {
				m.selectionOf(p.slots).add(h, m.set.mask(p.slots, w.Kinds))
			}
		}
	}
	if severalRanges {
		for i := range m.selections {
			m.selections[i].dropRepeats()
		}
	}
	return m.selections
}

func (m *matcher) selectionOf(slots shardmap.Arc) *selection {
	for i := len(m.selections) - 1; i >= 0; i-- {
		if m.selections[i].slots == slots {
			return &m.selections[i]
		}
	}
	s := extend(&m.selections)
	*s = selection{slots: slots, watches: s.watches[:0], wanted: s.wanted.cleared(len(m.set.keys))}
	return s
}

func (s *selection) add(h hit, mask bitset) {
	if n := s.wanted.include(mask, h.from, h.to); n > 0 {
		s.watches = append(s.watches, h.watch)
		s.detail |= h.watch.detail()
		s.deliveries += n
	}
}

func (s *selection) dropRepeats() {
	slices.SortFunc(s.watches, func(a, b *watch) int { return cmp.Compare(a.serial, b.serial) })
	s.watches = slices.Compact(s.watches)
}

// event returns the event for a selection, or false if its watches want none of the changes.
func (m *matcher) event(s *selection) (Event, bool) {
	if len(s.watches) == 0 {
		return Event{}, false
	}
	e := Event{IDs: idsOf(s.watches), Slots: s.slots, Version: m.set.version(), Deliveries: s.deliveries}
	e.Set, e.SetBytes = m.set.message(s.wanted, s.detail)
	return e, true
}

func idsOf(watches []*watch) []uint64 {
	if len(watches) == 1 {
		return watches[0].id[:]
	}
	ids := make([]uint64, len(watches))
	for i, w := range watches {
		ids[i] = w.id[0]
	}
	return ids
}
