package backup

import (
	"slices"
	"sort"
	"time"
)

// A survey answers questions about all backups of a history, for about the cost of one pass over its
// segments. It is outdated once more packs have been read or inspected.
type survey struct {
	h          *history
	restorable []*Manifest        // newest first
	usable     *walker            // for the restorable chains
	recorded   *walker            // for the chains that there would be if all packs were usable
	missing    map[*Segment]error // by gap
	furthest   []position         // slot by slot, of each backup and all older ones; see prunedUpTo
	nearest    []position         // likewise, with all newer ones
}

func (h *history) survey() *survey {
	return &survey{
		h: h, restorable: h.restorable(), missing: make(map[*Segment]error),
		usable:   h.walker(time.Time{}, h.usable),
		recorded: h.walker(time.Time{}, func(*Segment) bool { return true }),
	}
}

// entry returns the state of a backup.
func (v *survey) entry(m *Manifest, fate Fate) Entry {
	e := Entry{ID: m.ID, Manifest: m, Problem: v.h.problem(m), ChangesProblem: v.damage(m), Successor: fate.Successor}
	if e.Problem != nil {
		return e
	}
	q := v.usable.from(m)
	if until := fate.Limit(q.until); until.After(m.Time) {
		e.Until = until
	}
	e.Gap = v.gapAfter(m, q)
	return e
}

// damage names the missing and damaged objects among the changes that follow a backup.
func (v *survey) damage(m *Manifest) error {
	q := v.recorded.from(m)
	missing, known := v.missing[q.gap]
	if !known {
		missing = v.missingBefore(q.gap)
		v.missing[q.gap] = missing
	}
	return joinDamage(q.damage, joinDamage(missing, v.h.damagedSince(m.Time)))
}

// missingBefore names the predecessor of a chain's gap if it should be there and is not. gap may be nil.
func (v *survey) missingBefore(gap *Segment) error {
	if gap == nil || gap.Previous == "" {
		return nil
	}
	if _, found := v.h.find(gap.Previous); found || v.prunedUpTo(gap) {
		return nil
	}
	return &DamagedError{segmentPrefix + gap.Previous + manifestSuffix, "is missing or damaged"}
}

// prunedUpTo reports whether Prune may have removed the predecessor of a segment. That is so if it
// is the first one that a backup needs, or the one before that, which Follow was to resume from.
func (v *survey) prunedUpTo(s *Segment) bool {
	from, backups := positionOf(s.From), v.h.backups
	reaches := func(m *Manifest) bool { return from.within(m.position()) }
	i, _ := v.h.find(s.ID)
	if i+1 == len(v.h.segments) {
		return slices.ContainsFunc(backups, reaches)
	}
	next, both := v.h.segments[i+1], newStretch(v.h.segments[i:i+2])
	v.boundBackups()
	// The backups before start have all of both segments, and those from end on do not reach the first.
	end := sort.Search(len(backups), func(i int) bool { return !from.within(v.furthest[i]) })
	start := sort.Search(end, func(i int) bool {
		return both.latest.Until.After(backups[i].Time) || !both.highest.within(v.nearest[i])
	})
	return slices.ContainsFunc(backups[start:end], func(m *Manifest) bool { return reaches(m) && (!s.before(m) || !next.before(m)) })
}

// boundBackups sets furthest and nearest. Unlike the positions themselves, they are always in order.
func (v *survey) boundBackups() {
	if v.furthest != nil {
		return
	}
	for _, m := range v.h.backups {
		v.furthest = append(v.furthest, m.position())
	}
	v.nearest = slices.Clone(v.furthest)
	for i := 1; i < len(v.nearest); i++ {
		v.nearest[i] = v.nearest[i].upTo(v.nearest[i-1]).compact()
	}
	for i := len(v.furthest) - 2; i >= 0; i-- {
		v.furthest[i] = v.furthest[i].with(v.furthest[i+1]).compact()
	}
}

// gapAfter returns the times between the end of m's chain and the next restorable backup, if the
// recording has skipped them. To is zero without such a backup. The times before a recording began are
// no gap, and neither are those that it has yet to reach.
func (v *survey) gapAfter(m *Manifest, q reach) Interval {
	if q.gap == nil || q.gap.Previous == "" && !v.h.stretches().beginsWithin(q.at) {
		return Interval{}
	}
	later := sort.Search(len(v.restorable), func(i int) bool { return !v.restorable[i].Time.After(m.Time) })
	if later == 0 {
		return Interval{From: q.until}
	}
	if next := v.restorable[later-1]; next.Time.After(q.until) {
		return Interval{q.until, next.Time}
	}
	return Interval{}
}

// intervals returns the restorable ranges of time, merged and in order.
func (v *survey) intervals() (all []Interval) {
	for _, m := range slices.Backward(v.restorable) {
		until := v.usable.from(m).until
		if n := len(all); n == 0 || all[n-1].To.Before(m.Time) {
			all = append(all, Interval{m.Time, until})
		} else if until.After(all[n-1].To) {
			all[n-1].To = until
		}
	}
	return all
}
