package backup

import (
	"slices"
	"sort"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// A survey answers questions about all backups of a history, for about the cost of one pass over its
// segments. It is outdated once more packs have been read or inspected.
type survey struct {
	h          *History
	Restorable []*Manifest        // newest first
	Usable     *walker            // for the restorable chains
	recorded   *walker            // for the chains that there would be if all packs were usable
	missing    map[*Segment]error // by gap
	furthest   []Position         // slot by slot, of each backup and all older ones; see prunedUpTo
	nearest    []Position         // likewise, with all newer ones
}

func (h *History) Survey() *survey {
	return &survey{
		h: h, Restorable: h.Restorable(), missing: make(map[*Segment]error),
		Usable:   h.Walker(time.Time{}, h.Usable),
		recorded: h.Walker(time.Time{}, func(*Segment) bool { return true }),
	}
}

// entry returns the state of a backup.
func (v *survey) entry(m *Manifest, fate Fate) Entry {
	e := Entry{ID: m.ID, Manifest: m, Problem: v.h.Problem(m), ChangesProblem: v.damage(m), Successor: fate.Successor}
	if e.Problem != nil {
		return e
	}
	q := v.Usable.From(m)
	if until := fate.Limit(q.Until); until.After(m.Time) {
		e.Until = until
	}
	e.Gap = v.GapAfter(m, q)
	return e
}

// damage names the missing and damaged objects among the changes that follow a backup.
func (v *survey) damage(m *Manifest) error {
	q := v.recorded.From(m)
	missing, known := v.missing[q.Gap]
	if !known {
		missing = v.missingBefore(q.Gap)
		v.missing[q.Gap] = missing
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
	return &locations.DamagedError{Object: locations.SegmentPrefix + gap.Previous + ManifestSuffix, What: "is missing or damaged"}
}

// prunedUpTo reports whether Prune may have removed the predecessor of a segment. That is so if it
// is the first one that a backup needs, or the one before that, which Follow was to resume from.
func (v *survey) prunedUpTo(s *Segment) bool {
	from, backups := PositionOf(s.From), v.h.Backups
	reaches := func(m *Manifest) bool { return from.Within(m.Position()) }
	i, _ := v.h.find(s.ID)
	if i+1 == len(v.h.Segments) {
		return slices.ContainsFunc(backups, reaches)
	}
	next, both := v.h.Segments[i+1], newStretch(v.h.Segments[i:i+2])
	v.boundBackups()
	// The backups before start have all of both segments, and those from end on do not reach the first.
	end := sort.Search(len(backups), func(i int) bool { return !from.Within(v.furthest[i]) })
	start := sort.Search(end, func(i int) bool {
		return both.latest.Until.After(backups[i].Time) || !both.highest.Within(v.nearest[i])
	})
	return slices.ContainsFunc(backups[start:end], func(m *Manifest) bool { return reaches(m) && (!s.Before(m) || !next.Before(m)) })
}

// boundBackups sets furthest and nearest. Unlike the positions themselves, they are always in order.
func (v *survey) boundBackups() {
	if v.furthest != nil {
		return
	}
	for _, m := range v.h.Backups {
		v.furthest = append(v.furthest, m.Position())
	}
	v.nearest = slices.Clone(v.furthest)
	for i := 1; i < len(v.nearest); i++ {
		v.nearest[i] = v.nearest[i].UpTo(v.nearest[i-1]).Compact()
	}
	for i := len(v.furthest) - 2; i >= 0; i-- {
		v.furthest[i] = v.furthest[i].With(v.furthest[i+1]).Compact()
	}
}

// GapAfter returns the times between the end of m's chain and the next restorable backup, if the
// recording has skipped them. To is zero without such a backup. The times before a recording began are
// no gap, and neither are those that it has yet to reach.
func (v *survey) GapAfter(m *Manifest, q reach) Interval {
	if q.Gap == nil || q.Gap.Previous == "" && !v.h.stretches().beginsWithin(q.At) {
		return Interval{}
	}
	later := sort.Search(len(v.Restorable), func(i int) bool { return !v.Restorable[i].Time.After(m.Time) })
	if later == 0 {
		return Interval{From: q.Until}
	}
	if next := v.Restorable[later-1]; next.Time.After(q.Until) {
		return Interval{q.Until, next.Time}
	}
	return Interval{}
}

// intervals returns the restorable ranges of time, merged and in order.
func (v *survey) intervals() (all []Interval) {
	for _, m := range slices.Backward(v.Restorable) {
		until := v.Usable.From(m).Until
		if n := len(all); n == 0 || all[n-1].To.Before(m.Time) {
			all = append(all, Interval{m.Time, until})
		} else if until.After(all[n-1].To) {
			all[n-1].To = until
		}
	}
	return all
}
