package backup

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// History is the part of a catalog that belongs to one cluster.
type History struct {
	Backups  []*Manifest // newest first
	Segments []*Segment  // oldest first
	damaged  []damagedSegment
	Packs    *inventory

	root *stretch // see stretches
}

// damagedSegment cannot be read, so it may belong to any cluster.
type damagedSegment struct {
	written time.Time
	why     error // with those of all later ones
}

func LoadHistory(ctx context.Context, from locations.Storage, cluster string) (*History, error) {
	c, err := OpenCatalog(ctx, from)
	if err != nil {
		return nil, err
	}
	return c.History(cluster), nil
}

// stretches returns the summary of all segments, or nil if there are none.
func (h *History) stretches() *stretch {
	if h.root == nil {
		h.root = newStretch(h.Segments)
	}
	return h.root
}

// Problem says why a backup is not restorable, or returns nil.
func (h *History) Problem(m *Manifest) error { return h.Packs.Check(m.Packs()...) }

// Restorable returns the backups without a problem, newest first.
func (h *History) Restorable() []*Manifest {
	return slices.DeleteFunc(slices.Clone(h.Backups), func(m *Manifest) bool { return h.Problem(m) != nil })
}

// Chain is the segments that follow a backup without a gap.
type Chain struct {
	Steps  []*Segment
	At     Position
	moment Position // as in a Segment
	Until  time.Time
	Last   string   // the id of the segment that has set until
	sure   bool     // until is the time of the backup, or an agreed one
	Gap    *Segment // the first segment with changes that the chain does not reach; nil if there is none
	quotas *string  // those of the last segment that has advanced the chain and tells them

	skipped []*Segment // it could not use them when it came to them
}

// After returns the restorable chain that follows a backup. It ends as soon as it covers upTo,
// unless that is zero.
func (h *History) After(m *Manifest, upTo time.Time) Chain { return h.Walk(m, upTo, h.Usable) }

func (h *History) Usable(s *Segment) bool { return h.Packs.Check(s.Packs...) == nil }

// Walk builds a chain from usable segments. A walker does that for many backups.
func (h *History) Walk(m *Manifest, upTo time.Time, usable func(*Segment) bool) Chain {
	q := Chain{At: m.Position(), moment: m.Position(), Until: m.Time, sure: true}
	q.extend(m, h.Segments, upTo, usable)
	q.Gap = q.gapAt(q.At)
	return q
}

// covers reports whether a chain that reaches until may end, given that it is wanted up to some time or zero.
func covers(until, upTo time.Time) bool { return !upTo.IsZero() && !until.Before(upTo) }

// extend adds segments to the chain of m. They may overlap, since each change has a version, so a later one
// can bridge a gap. It sets gap only if a later timeline ends the chain.
func (q *Chain) extend(m *Manifest, segments []*Segment, upTo time.Time, usable func(*Segment) bool) {
	for _, s := range segments {
		if covers(q.Until, upTo) {
			break
		}
		if s.Timeline > m.Timeline {
			q.Gap = s
			break
		}
		if s.Timeline < m.Timeline && s.Before(m) {
			continue
		}
		advances := s.Until.After(q.Until) // a change of the quotas alone moves no position
		if to := PositionOf(s.To); !to.Within(q.At) {
			if !PositionOf(s.From).Within(q.At) || !usable(s) {
				q.skipped = append(q.skipped, s)
				continue
			}
			q.Steps, q.At = append(q.Steps, s), q.At.With(to).Compact()
			advances = true
		}
		if advances {
			q.quotas = cmp.Or(s.quotas(), q.quotas)
		}
		if s.Moment == nil {
			q.moment = q.At
		} else {
			q.moment = q.moment.With(s.Moment)
		}
		if s.Until.After(q.Until) {
			q.Until, q.Last, q.sure = s.Until, s.ID, s.TimeAgreed
		}
	}
}

// gapAt returns the gap among the segments that q has come to, given the position at which the chain ends.
func (q *Chain) gapAt(end Position) *Segment {
	if i := slices.IndexFunc(q.skipped, func(s *Segment) bool { return !PositionOf(s.To).Within(end) }); i >= 0 {
		return q.skipped[i]
	}
	return q.Gap
}

// stepsTo returns the segments that restore a time which q covers. If only one clock says that it does,
// they include the next segment of each slot that has not passed the time. A restore selects changes by
// version, so those cannot add too much. They must not make it need another key, though.
func (h *History) stepsTo(m *Manifest, q Chain, upTo time.Time) []*Segment {
	if q.sure || upTo.Equal(Latest) {
		return q.Steps
	}
	steps, at := q.Steps, q.At
	for _, s := range h.After(m, time.Time{}).Steps[len(q.Steps):] {
		to := PositionOf(s.To)
		needed := slices.ContainsFunc(at.Common(to), func(part Span) bool {
			return at.At(part.From) < min(to.At(part.From), uint64(upTo.UnixMicro()))
		})
		if needed {
			if (&Past{Manifest: m, Steps: steps}).needsAnotherKeyFor(s) {
				break
			}
			steps = append(steps, s)
		}
		at = at.With(to)
	}
	return steps
}

// complete reports whether a chain reaches the newest state that the location knows about.
func (h *History) complete(q Chain) bool {
	newest := h.Backups[0].Time
	if last := h.LastSegment(); last != nil && WrittenAt(last.ID).After(newest) {
		newest = WrittenAt(last.ID)
	}
	return q.Gap == nil && h.Backups[0].Position().Within(q.At) && h.damagedSince(newest) == nil
}

// LastSegment returns the segment that Follow resumes from, or nil.
func (h *History) LastSegment() *Segment {
	if len(h.Segments) == 0 {
		return nil
	}
	return h.Segments[len(h.Segments)-1]
}

// find returns the index of a segment.
func (h *History) find(id string) (_ int, found bool) {
	return slices.BinarySearchFunc(h.Segments, id, func(s *Segment, id string) int { return strings.Compare(s.ID, id) })
}

func (h *History) damagedSince(t time.Time) error {
	i := sort.Search(len(h.damaged), func(i int) bool { return !h.damaged[i].written.Before(t) })
	if i == len(h.damaged) {
		return nil
	}
	return h.damaged[i].why
}

// Interval is a range of time.
type Interval struct{ From, To time.Time }

// Retired reports whether a key was in use before the newest backup replaced it with another.
func (h *History) Retired(toKey string) bool {
	if len(h.Backups) == 0 || h.Backups[0].ToKey == toKey || h.Backups[0].ToKey == "" {
		return false
	}
	return slices.ContainsFunc(h.Backups, func(m *Manifest) bool { return m.ToKey == toKey }) ||
		slices.ContainsFunc(h.Segments, func(s *Segment) bool { return s.ToKey == toKey && WrittenAt(s.ID).Before(h.Backups[0].Time) })
}
