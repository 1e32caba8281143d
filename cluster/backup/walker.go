package backup

import (
	"slices"
	"time"
)

// reach is how a chain ends. Its fields are those of a chain.
type reach struct {
	At     Position
	Until  time.Time
	Last   string
	Gap    *Segment
	damage error // of the packs of its steps
}

// A walker finds the end of the chain that history.walk builds, for many backups at about the cost of one
// (docs/design/backups.md). It passes over the stretches that a chain has already or cannot reach. A chain that enters a stretch
// at the same position as an earlier one ends like that one.
type walker struct {
	h      *History
	upTo   time.Time
	usable func(*Segment) bool

	known map[*stretch][]knownRest
	steps []*Segment // of all chains so far; some more than once
}

// knownRest is what a stretch and all later ones add to a chain.
type knownRest struct {
	timeline int
	from     Position
	reach
}

// leg is what one stretch adds to a chain.
type leg struct {
	Chain
	from            Position
	walked          *stretch // nil if the stretch was passed over
	earlierTimeline bool     // the stretch has segments of one
}

// trip is the chain of one backup while a walker builds it.
type trip struct {
	m    *Manifest
	legs []leg
	rest reach // what follows the legs
}

func (h *History) Walker(upTo time.Time, usable func(*Segment) bool) *walker {
	return &walker{h: h, upTo: upTo, usable: usable, known: make(map[*stretch][]knownRest)}
}

// From returns the end of a backup's chain.
func (w *walker) From(m *Manifest) reach {
	t := &trip{m: m, rest: reach{At: m.Position().Compact()}}
	if root := w.h.stretches(); root != nil && !covers(m.Time, w.upTo) {
		w.enter(t, root)
	}
	r, shared := t.rest, true
	for _, l := range slices.Backward(t.legs) {
		r = w.prepend(l.Chain, r)
		// Whether a segment of an earlier timeline counts depends on the time of the backup.
		shared = shared && !l.earlierTimeline
		if shared && l.walked != nil {
			w.known[l.walked] = append(w.known[l.walked], knownRest{m.Timeline, l.from, r})
		}
	}
	if !r.Until.After(m.Time) {
		r.Until, r.Last = m.Time, ""
	}
	return r
}

// enter takes a trip through a stretch, and reports whether it goes on.
func (w *walker) enter(t *trip, x *stretch) bool {
	m, at := t.m, t.rest.At
	l := leg{Chain: Chain{At: at, moment: at}, from: at, earlierTimeline: x.minTimeline < m.Timeline}
	switch {
	case x.maxTimeline < m.Timeline && x.before(m, at):
	case x.maxTimeline <= m.Timeline && !covers(x.latest.Until, w.upTo) && x.highest.Within(at):
		l.Until, l.Last = x.latest.Until, x.latest.ID
	case x.minTimeline == m.Timeline && x.maxTimeline == m.Timeline && x.beyond(at):
		l.skipped = x.segments
	case x.halves != nil:
		return w.enter(t, x.halves[0]) && w.enter(t, x.halves[1])
	default:
		for _, known := range w.known[x] {
			if known.timeline == m.Timeline && slices.Equal(known.from, at) {
				t.rest = known.reach
				return false
			}
		}
		l.walked = x
		l.extend(m, x.segments, w.upTo, w.usable)
		w.steps = append(w.steps, l.Steps...)
	}
	t.legs, t.rest.At = append(t.legs, l), l.At
	return l.Gap == nil && !covers(l.Until, w.upTo)
}

// prepend returns the end of a chain that consists of q and then rest.
func (w *walker) prepend(q Chain, rest reach) reach {
	if gap := q.gapAt(rest.At); gap != nil {
		rest.Gap = gap
	}
	if !rest.Until.After(q.Until) {
		rest.Until, rest.Last = q.Until, q.Last
	}
	rest.damage = joinDamage(w.h.Packs.Check(PacksOf(q.Steps)...), rest.damage)
	return rest
}
