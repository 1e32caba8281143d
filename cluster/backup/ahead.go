package backup

import (
	"cmp"
	"slices"
	"time"
)

// This file handles versions that are ahead of the time, as they are for good once the only clock of a
// cluster, or a majority, has been ahead. Only its segment then tells when a change was made (ADR 0080).

// dateRecording finds out when the segments of one timeline were written. Those from before their
// writer's clock was set back no longer cover any time, so the next segment does.
func dateRecording(segments []loaded[Segment]) {
	byAny, byMajority, byStore := Latest, Latest, Latest // the earliest times of this and later segments
	for _, l := range slices.Backward(segments) {
		s := l.value
		s.twoClocks = s.TimeAgreed || s.Scheduled && !l.onDisk
		own := cmp.Or(s.Written, written(s.ID))
		byAny, byStore = minTime(byAny, own), minTime(byStore, l.Modified)
		limit := byAny
		if s.TimeAgreed {
			byMajority = minTime(byMajority, own)
			limit = byMajority
		}
		if own.Sub(byStore).Abs() <= storeApart { // any later clock that contradicts it is slow
			limit = own
		}
		s.recorded = Interval{own, maxTime(own, l.Modified)}
		if own.Sub(limit) > storeApart {
			s.recorded = Interval{minTime(limit, l.Modified), l.Modified}
		} else if !s.TimeAgreed && own.Sub(l.Modified) > storeApart {
			s.recorded.From = l.Modified
		}
		misnamed := written(s.ID).Sub(limit) > storeApart
		if misnamed && s.claimed.After(limit) && (s.Until.After(limit) || !credible(limit, positionOf(s.To))) {
			s.Until = time.Time{}
		}
	}
}

func (s *Segment) versionsAhead() bool {
	return timeOf(positionOf(s.To).newest()).Sub(s.recorded.From) > clocksApart
}

// recordedBy returns the position that q had reached at a time, by both the cluster's clock and the
// store's. It is empty unless the cluster's clock was behind the versions when q covered that time.
// Any other clock may just be slow, and would add later changes.
func (h *history) recordedBy(q chain, at time.Time) (reached position) {
	if !slices.ContainsFunc(h.segments, func(s *Segment) bool {
		return s.ID == q.last && !s.Written.IsZero() && s.twoClocks && !credible(s.Written, positionOf(s.To))
	}) {
		return nil
	}
	for _, s := range q.steps {
		if s.recorded.To.After(at) {
			break
		}
		reached = reached.with(positionOf(s.To))
	}
	return reached
}

// limit returns the highest version of a slot that belongs to p.
func (p *Past) limit(slot uint32) uint64 {
	limit := max(uint64(p.At.UnixMicro()), p.floor.at(slot))
	if p.ceiling != nil {
		return min(limit, p.ceiling.at(slot))
	}
	return limit
}

// VersionsAhead reports whether the versions of some changes do not tell when they were made.
func (p *Past) VersionsAhead() bool { return slices.ContainsFunc(p.steps, (*Segment).versionsAhead) }

// Lead returns how far, at least, the versions of changes that p leaves out were ahead of the time at
// which they were recorded. Unless it is 0, some of them may have been made between since and At.
func (p *Past) Lead() (lead time.Duration, since time.Time) {
	since, base := p.Time, p.position()
	for _, s := range p.steps {
		to := positionOf(s.To)
		for _, part := range to.common(base) {
			version := to.at(part.from)
			if ahead := timeOf(version).Sub(s.recorded.From); ahead > clocksApart && version > max(p.limit(part.from), base.at(part.from)) {
				lead = max(lead, ahead)
			}
		}
		if lead == 0 && s.Until.Before(p.At) {
			since = maxTime(since, s.Until)
		}
	}
	return lead, since
}
