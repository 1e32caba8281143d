package backup

import (
	"context"
	"errors"
	"slices"
	"time"
)

// history is the part of a catalog that belongs to one cluster.
type history struct {
	backups  []*Manifest // newest first
	segments []*Segment  // oldest first
	damaged  []damagedSegment
	packs    *inventory
}

// damagedSegment cannot be read, so it may belong to any cluster.
type damagedSegment struct {
	written time.Time
	why     error
}

func loadHistory(ctx context.Context, from Storage, cluster string) (*history, error) {
	c, err := OpenCatalog(ctx, from)
	if err != nil {
		return nil, err
	}
	return c.history(cluster), nil
}

// problem says why a backup is not restorable, or returns nil.
func (h *history) problem(m *Manifest) error { return h.packs.check(m.packs()...) }

// restorable returns the backups without a problem, newest first.
func (h *history) restorable() []*Manifest {
	return slices.DeleteFunc(slices.Clone(h.backups), func(m *Manifest) bool { return h.problem(m) != nil })
}

// chain is the segments that follow a backup without a gap.
type chain struct {
	steps  []*Segment
	at     position
	moment position // as in a Segment
	until  time.Time
	last   string   // the id of the segment that has set until
	sure   bool     // until is the time of the backup, or an agreed one
	gap    *Segment // the first segment with changes that the chain does not reach; nil if there is none
}

// after returns the restorable chain that follows a backup. It ends as soon as it covers upTo,
// unless that is zero.
func (h *history) after(m *Manifest, upTo time.Time) chain { return h.walk(m, upTo, h.usable) }

func (h *history) usable(s *Segment) bool { return h.packs.check(s.Packs...) == nil }

// recorded returns the chain that would follow a backup if all packs were usable.
func (h *history) recorded(m *Manifest) chain {
	return h.walk(m, time.Time{}, func(*Segment) bool { return true })
}

// walk builds a chain from usable segments. They may overlap, since each change has a version, so
// a later one can bridge a gap.
func (h *history) walk(m *Manifest, upTo time.Time, usable func(*Segment) bool) chain {
	q := chain{at: m.position(), moment: m.position(), until: m.Time, sure: true}
	var skipped []*Segment
	for _, s := range h.segments {
		if !upTo.IsZero() && !q.until.Before(upTo) {
			break
		}
		if s.Timeline > m.Timeline {
			q.gap = s
			break
		}
		if s.Timeline < m.Timeline && s.before(m) {
			continue
		}
		if to := positionOf(s.To); !to.within(q.at) {
			if !positionOf(s.From).within(q.at) || !usable(s) {
				skipped = append(skipped, s)
				continue
			}
			q.steps, q.at = append(q.steps, s), q.at.with(to)
		}
		if s.Moment == nil {
			q.moment = q.at
		} else {
			q.moment = q.moment.with(s.Moment)
		}
		if s.Until.After(q.until) {
			q.until, q.last, q.sure = s.Until, s.ID, s.TimeAgreed
		}
	}
	if i := slices.IndexFunc(skipped, func(s *Segment) bool { return !positionOf(s.To).within(q.at) }); i >= 0 {
		q.gap = skipped[i]
	}
	return q
}

// stepsTo returns the segments that restore a time which q covers. If only one clock says that it does,
// they include the next segment of each slot that has not passed the time. A restore selects changes by
// version, so those cannot add too much. They must not make it need another key or cluster version, though.
func (h *history) stepsTo(m *Manifest, q chain, upTo time.Time) []*Segment {
	if q.sure || upTo.Equal(Latest) {
		return q.steps
	}
	steps, at := q.steps, q.at
	for _, s := range h.after(m, time.Time{}).steps[len(q.steps):] {
		to := positionOf(s.To)
		needed := slices.ContainsFunc(at.common(to), func(part span) bool {
			return at.at(part.from) < min(to.at(part.from), uint64(upTo.UnixMicro()))
		})
		if needed {
			if (&Past{Manifest: m, steps: steps}).needsMoreFor(s) {
				break
			}
			steps = append(steps, s)
		}
		at = at.with(to)
	}
	return steps
}

// complete reports whether a chain reaches the newest state that the location knows about.
func (h *history) complete(q chain) bool {
	newest := h.backups[0].Time
	if last := h.lastSegment(); last != nil && written(last.ID).After(newest) {
		newest = written(last.ID)
	}
	return q.gap == nil && h.backups[0].position().within(q.at) && h.damagedSince(newest) == nil
}

// lastSegment returns the segment that Follow resumes from, or nil.
func (h *history) lastSegment() *Segment {
	if len(h.segments) == 0 {
		return nil
	}
	return h.segments[len(h.segments)-1]
}

// damage names the missing and damaged objects among the changes that follow a backup.
func (h *history) damage(m *Manifest) error {
	q := h.recorded(m)
	var missing error
	if s := q.gap; s != nil && s.Previous != "" && !h.prunedUpTo(s) &&
		!slices.ContainsFunc(h.segments, func(p *Segment) bool { return p.ID == s.Previous }) {
		missing = &DamagedError{segmentPrefix + s.Previous + manifestSuffix, "is missing or damaged"}
	}
	return errors.Join(h.packs.check(packsOf(q.steps)...), missing, h.damagedSince(m.Time))
}

func (h *history) damagedSince(t time.Time) error {
	var all []error
	for _, d := range h.damaged {
		if !d.written.Before(t) {
			all = append(all, d.why)
		}
	}
	return errors.Join(all...)
}

// prunedUpTo reports whether Prune may have removed the predecessor of a segment. That is so if it
// is the first one that a backup needs, or the one before that, which Follow was to resume from.
func (h *history) prunedUpTo(s *Segment) bool {
	later := h.segments[slices.Index(h.segments, s)+1:]
	return slices.ContainsFunc(h.backups, func(m *Manifest) bool {
		return positionOf(s.From).within(m.position()) && (!s.before(m) || len(later) == 0 || !later[0].before(m))
	})
}

// Interval is a range of time.
type Interval struct{ From, To time.Time }

// gapAfter returns the times between the end of m's chain and the next restorable backup, if the
// recording has skipped them. To is zero without such a backup. The times before a recording began are
// no gap, and neither are those that it has yet to reach.
func (h *history) gapAfter(m *Manifest, q chain) Interval {
	if q.gap == nil {
		return Interval{}
	}
	begun := slices.ContainsFunc(h.segments, func(s *Segment) bool { return positionOf(s.From).within(q.at) })
	if !begun && q.gap.Previous == "" {
		return Interval{}
	}
	for _, next := range slices.Backward(h.backups) {
		switch {
		case !next.Time.After(m.Time) || h.problem(next) != nil:
		case next.Time.After(q.until):
			return Interval{q.until, next.Time}
		default:
			return Interval{}
		}
	}
	return Interval{From: q.until}
}

// intervals returns the restorable ranges of time, merged and in order.
func (h *history) intervals() (all []Interval) {
	for _, m := range slices.Backward(h.restorable()) {
		until := h.after(m, time.Time{}).until
		if n := len(all); n == 0 || all[n-1].To.Before(m.Time) {
			all = append(all, Interval{m.Time, until})
		} else if until.After(all[n-1].To) {
			all[n-1].To = until
		}
	}
	return all
}
