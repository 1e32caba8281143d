package backup

import (
	"slices"
	"time"
)

// reach is how a chain ends. Its fields are those of a chain.
type reach struct {
	at     position
	until  time.Time
	last   string
	gap    *Segment
	damage error // of the packs of its steps
}

// A walker finds the end of the chain that history.walk builds, for many backups at about the cost of one
// (ADR 0122). It passes over the stretches that a chain has already or cannot reach. A chain that enters a stretch
// at the same position as an earlier one ends like that one.
type walker struct {
	h      *history
	upTo   time.Time
	usable func(*Segment) bool

	known map[*stretch][]knownRest
	steps []*Segment // of all chains so far; some more than once
}

// knownRest is what a stretch and all later ones add to a chain.
type knownRest struct {
	timeline int
	from     position
	reach
}

// leg is what one stretch adds to a chain.
type leg struct {
	chain
	from            position
	walked          *stretch // nil if the stretch was passed over
	earlierTimeline bool     // the stretch has segments of one
}

// trip is the chain of one backup while a walker builds it.
type trip struct {
	m    *Manifest
	legs []leg
	rest reach // what follows the legs
}

func (h *history) walker(upTo time.Time, usable func(*Segment) bool) *walker {
	return &walker{h: h, upTo: upTo, usable: usable, known: make(map[*stretch][]knownRest)}
}

// from returns the end of a backup's chain.
func (w *walker) from(m *Manifest) reach {
	t := &trip{m: m, rest: reach{at: m.position().compact()}}
	if root := w.h.stretches(); root != nil && !covers(m.Time, w.upTo) {
		w.enter(t, root)
	}
	r, shared := t.rest, true
	for _, l := range slices.Backward(t.legs) {
		r = w.prepend(l.chain, r)
		// Whether a segment of an earlier timeline counts depends on the time of the backup.
		shared = shared && !l.earlierTimeline
		if shared && l.walked != nil {
			w.known[l.walked] = append(w.known[l.walked], knownRest{m.Timeline, l.from, r})
		}
	}
	if !r.until.After(m.Time) {
		r.until, r.last = m.Time, ""
	}
	return r
}

// enter takes a trip through a stretch, and reports whether it goes on.
func (w *walker) enter(t *trip, x *stretch) bool {
	m, at := t.m, t.rest.at
	l := leg{chain: chain{at: at, moment: at}, from: at, earlierTimeline: x.minTimeline < m.Timeline}
	switch {
	case x.maxTimeline < m.Timeline && x.before(m, at):
	case x.maxTimeline <= m.Timeline && !covers(x.latest.Until, w.upTo) && x.highest.within(at):
		l.until, l.last = x.latest.Until, x.latest.ID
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
		w.steps = append(w.steps, l.steps...)
	}
	t.legs, t.rest.at = append(t.legs, l), l.at
	return l.gap == nil && !covers(l.until, w.upTo)
}

// prepend returns the end of a chain that consists of q and then rest.
func (w *walker) prepend(q chain, rest reach) reach {
	if gap := q.gapAt(rest.at); gap != nil {
		rest.gap = gap
	}
	if !rest.until.After(q.until) {
		rest.until, rest.last = q.until, q.last
	}
	rest.damage = joinDamage(w.h.packs.check(packsOf(q.steps)...), rest.damage)
	return rest
}
