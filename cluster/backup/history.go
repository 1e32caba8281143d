package backup

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"strings"
	"time"
)

// history is the part of a catalog that belongs to one cluster.
type history struct {
	backups  []*Manifest // newest first
	segments []*Segment  // oldest first
	damaged  []damagedSegment
	packs    *inventory

	root *stretch // see stretches
}

// damagedSegment cannot be read, so it may belong to any cluster.
type damagedSegment struct {
	written time.Time
	why     error // with those of all later ones
}

func loadHistory(ctx context.Context, from Storage, cluster string) (*history, error) {
	c, err := OpenCatalog(ctx, from)
	if err != nil {
		return nil, err
	}
	return c.history(cluster), nil
}

// stretches returns the summary of all segments, or nil if there are none.
func (h *history) stretches() *stretch {
	if h.root == nil {
		h.root = newStretch(h.segments)
	}
	return h.root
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
	quotas *string  // those of the last segment that has advanced the chain and tells them

	skipped []*Segment // it could not use them when it came to them
}

// after returns the restorable chain that follows a backup. It ends as soon as it covers upTo,
// unless that is zero.
func (h *history) after(m *Manifest, upTo time.Time) chain { return h.walk(m, upTo, h.usable) }

func (h *history) usable(s *Segment) bool { return h.packs.check(s.Packs...) == nil }

// walk builds a chain from usable segments. A walker does that for many backups.
func (h *history) walk(m *Manifest, upTo time.Time, usable func(*Segment) bool) chain {
	q := chain{at: m.position(), moment: m.position(), until: m.Time, sure: true}
	q.extend(m, h.segments, upTo, usable)
	q.gap = q.gapAt(q.at)
	return q
}

// covers reports whether a chain that reaches until may end, given that it is wanted up to some time or zero.
func covers(until, upTo time.Time) bool { return !upTo.IsZero() && !until.Before(upTo) }

// extend adds segments to the chain of m. They may overlap, since each change has a version, so a later one
// can bridge a gap. It sets gap only if a later timeline ends the chain.
func (q *chain) extend(m *Manifest, segments []*Segment, upTo time.Time, usable func(*Segment) bool) {
	for _, s := range segments {
		if covers(q.until, upTo) {
			break
		}
		if s.Timeline > m.Timeline {
			q.gap = s
			break
		}
		if s.Timeline < m.Timeline && s.before(m) {
			continue
		}
		advances := s.Until.After(q.until) // a change of the quotas alone moves no position
		if to := positionOf(s.To); !to.within(q.at) {
			if !positionOf(s.From).within(q.at) || !usable(s) {
				q.skipped = append(q.skipped, s)
				continue
			}
			q.steps, q.at = append(q.steps, s), q.at.with(to).compact()
			advances = true
		}
		if advances {
			q.quotas = cmp.Or(s.quotas(), q.quotas)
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
}

// gapAt returns the gap among the segments that q has come to, given the position at which the chain ends.
func (q *chain) gapAt(end position) *Segment {
	if i := slices.IndexFunc(q.skipped, func(s *Segment) bool { return !positionOf(s.To).within(end) }); i >= 0 {
		return q.skipped[i]
	}
	return q.gap
}

// stepsTo returns the segments that restore a time which q covers. If only one clock says that it does,
// they include the next segment of each slot that has not passed the time. A restore selects changes by
// version, so those cannot add too much. They must not make it need another key, though.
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
			if (&Past{Manifest: m, steps: steps}).needsAnotherKeyFor(s) {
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

// find returns the index of a segment.
func (h *history) find(id string) (_ int, found bool) {
	return slices.BinarySearchFunc(h.segments, id, func(s *Segment, id string) int { return strings.Compare(s.ID, id) })
}

func (h *history) damagedSince(t time.Time) error {
	i := sort.Search(len(h.damaged), func(i int) bool { return !h.damaged[i].written.Before(t) })
	if i == len(h.damaged) {
		return nil
	}
	return h.damaged[i].why
}

// Interval is a range of time.
type Interval struct{ From, To time.Time }

// retired reports whether a key was in use before the newest backup replaced it with another.
func (h *history) retired(toKey string) bool {
	if len(h.backups) == 0 || h.backups[0].ToKey == toKey || h.backups[0].ToKey == "" {
		return false
	}
	return slices.ContainsFunc(h.backups, func(m *Manifest) bool { return m.ToKey == toKey }) ||
		slices.ContainsFunc(h.segments, func(s *Segment) bool { return s.ToKey == toKey && written(s.ID).Before(h.backups[0].Time) })
}
