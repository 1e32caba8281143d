package backup

import (
	"cmp"
	"slices"
	"time"
)

// This file handles versions that are ahead of the time, as they are for good once the only clock of a
// cluster, or a majority, has been ahead. Only its segment then tells when a change was made (docs/design/backups.md).

// dateRecording finds out when the segments of one timeline were written. Those from before their
// writer's clock was set back no longer cover any time, so the next segment does.
func dateRecording(segments []loaded[Segment]) {
	byAny, byMajority, byStore := Latest, Latest, Latest // the earliest times of this and later segments
	for _, l := range slices.Backward(segments) {
		s := l.Value
		s.twoClocks = s.TimeAgreed || s.Scheduled && !l.OnDisk
		own := cmp.Or(s.Written, WrittenAt(s.ID))
		byAny, byStore = MinTime(byAny, own), MinTime(byStore, l.Modified)
		limit := byAny
		if s.TimeAgreed {
			byMajority = MinTime(byMajority, own)
			limit = byMajority
		}
		if own.Sub(byStore).Abs() <= storeApart { // any later clock that contradicts it is slow
			limit = own
		}
		s.Recorded = Interval{own, MaxTime(own, l.Modified)}
		if own.Sub(limit) > storeApart {
			s.Recorded = Interval{MinTime(limit, l.Modified), l.Modified}
		} else if !s.TimeAgreed && own.Sub(l.Modified) > storeApart {
			s.Recorded.From = l.Modified
		}
		misnamed := WrittenAt(s.ID).Sub(limit) > storeApart
		if misnamed && s.claimed.After(limit) && (s.Until.After(limit) || !credible(limit, PositionOf(s.To))) {
			s.Until = time.Time{}
		}
	}
}

func (s *Segment) versionsAhead() bool {
	return VersionTime(PositionOf(s.To).Newest()).Sub(s.Recorded.From) > ClocksApart
}

// recordedBy returns the position that q had reached at a time, by both the cluster's clock and the
// store's. It is empty unless the cluster's clock was behind the versions when q covered that time.
// Any other clock may just be slow, and would add later changes.
func (h *History) recordedBy(q Chain, at time.Time) (reached Position) {
	if !slices.ContainsFunc(h.Segments, func(s *Segment) bool {
		return s.ID == q.Last && !s.Written.IsZero() && s.twoClocks && !credible(s.Written, PositionOf(s.To))
	}) {
		return nil
	}
	for _, s := range q.Steps {
		if s.Recorded.To.After(at) {
			break
		}
		reached = reached.With(PositionOf(s.To))
	}
	return reached
}

// Limit returns the highest version of a slot that belongs to p.
func (p *Past) Limit(slot uint32) uint64 {
	limit := max(uint64(p.At.UnixMicro()), p.Floor.At(slot))
	if p.Ceiling != nil {
		return min(limit, p.Ceiling.At(slot))
	}
	return limit
}

// VersionsAhead reports whether the versions of some changes do not tell when they were made.
func (p *Past) VersionsAhead() bool { return slices.ContainsFunc(p.Steps, (*Segment).versionsAhead) }

// Lead returns how far, at least, the versions of changes that p leaves out were ahead of the time at
// which they were recorded. Unless it is 0, some of them may have been made between since and At.
func (p *Past) Lead() (lead time.Duration, since time.Time) {
	since, base := p.Time, p.Position()
	for _, s := range p.Steps {
		to := PositionOf(s.To)
		for _, part := range to.Common(base) {
			version := to.At(part.From)
			if ahead := VersionTime(version).Sub(s.Recorded.From); ahead > ClocksApart && version > max(p.Limit(part.From), base.At(part.From)) {
				lead = max(lead, ahead)
			}
		}
		if lead == 0 && s.Until.Before(p.At) {
			since = MaxTime(since, s.Until)
		}
	}
	return lead, since
}
