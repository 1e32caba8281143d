package backup

import "slices"

// stretchSegments is the most segments that a stretch without halves has.
const stretchSegments = 16

// stretch summarizes consecutive segments, so that a search can pass over all of them at once. Stretches form a
// binary tree. It assumes nothing about the order of their positions and times.
type stretch struct {
	segments []*Segment
	halves   []*stretch // nil for a small one

	lowest, highest Position // slot by slot, of all that the segments begin or end at
	latest          *Segment // the first one with the latest Until
	minTimeline     int
	maxTimeline     int
}

// newStretch returns nil if there are no segments.
func newStretch(segments []*Segment) *stretch {
	if len(segments) == 0 {
		return nil
	}
	if len(segments) > stretchSegments {
		middle := len(segments) / 2
		first, second := newStretch(segments[:middle]), newStretch(segments[middle:])
		x := *first
		x.segments, x.halves = segments, []*stretch{first, second}
		x.include(second)
		return &x
	}
	x := stretchOf(segments[0])
	x.segments = segments
	for _, s := range segments[1:] {
		next := stretchOf(s)
		x.include(&next)
	}
	return &x
}

func stretchOf(s *Segment) stretch {
	to := PositionOf(s.To)
	return stretch{lowest: PositionOf(s.From).UpTo(to), highest: to, latest: s, minTimeline: s.Timeline, maxTimeline: s.Timeline}
}

// include extends the summary by that of later segments.
func (x *stretch) include(later *stretch) {
	x.lowest = x.lowest.UpTo(later.lowest).Compact()
	x.highest = x.highest.With(later.highest).Compact()
	x.minTimeline = min(x.minTimeline, later.minTimeline)
	x.maxTimeline = max(x.maxTimeline, later.maxTimeline)
	if later.latest.Until.After(x.latest.Until) {
		x.latest = later.latest
	}
}

// before reports true only if Segment.before does for all segments. at is the position of m.
func (x *stretch) before(m *Manifest, at Position) bool {
	return !x.latest.Until.After(m.Time) && (x.maxTimeline < m.Timeline || x.highest.Within(at))
}

// beyond reports true only if no segment begins or ends within a position.
func (x *stretch) beyond(at Position) bool { return !x.lowest.Within(at) }

// beginsWithin reports whether any segment begins within a position.
func (x *stretch) beginsWithin(at Position) bool {
	switch {
	case x == nil || x.beyond(at):
		return false
	case x.halves != nil:
		return x.halves[0].beginsWithin(at) || x.halves[1].beginsWithin(at)
	}
	return slices.ContainsFunc(x.segments, func(s *Segment) bool { return PositionOf(s.From).Within(at) })
}
