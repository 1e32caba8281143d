package backup

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Keep is a retention policy. It applies to each cluster separately. A backup is kept if any field
// selects it, and the newest one always is.
type Keep struct {
	// Days, Weeks and Months keep the newest backup of that many periods that have one.
	Days, Weeks, Months int
	// Last keeps that many of the newest backups.
	Last int
	// Within keeps everything that is needed to restore any time up to that long ago.
	Within time.Duration
	// NoRead trusts the listing, instead of reading the backup that replaces the removed ones.
	NoRead bool
	// FreeNow removes unreferenced packs of any age. Nothing may write to the location meanwhile.
	FreeNow bool
}

// ParseKeep reads a list such as "24h,7d,4w,6m". Hours set Keep.Within.
func ParseKeep(text string) (k Keep, err error) {
	var hours int
	units := map[string]*int{"h": &hours, "d": &k.Days, "w": &k.Weeks, "m": &k.Months}
	for part := range strings.SplitSeq(text, ",") {
		n, unit := splitUnit(part)
		if units[unit] == nil || *units[unit] != 0 {
			return Keep{}, fmt.Errorf("%q is neither a period such as 36h, 7d or 2w, nor a list such as 7d,4w,6m", text)
		}
		*units[unit] = n
	}
	k.Within = duration(hours, time.Hour)
	return k, nil
}

// ShortestPeriod returns the time that the finest rule of a policy spans, or 0 if it has none that spans a time.
func (k Keep) ShortestPeriod() time.Duration {
	const day = 24 * time.Hour
	return cmp.Or(k.Within, duration(k.Days, day), duration(k.Weeks, 7*day), duration(k.Months, 31*day))
}

// ParseWithin reads a Keep.Within. It has no unit m, which could mean minutes or months.
func ParseWithin(text string) (time.Duration, error) {
	n, unit := splitUnit(text)
	length, known := map[string]time.Duration{"h": time.Hour, "d": 24 * time.Hour, "w": 7 * 24 * time.Hour}[unit]
	if !known {
		return 0, fmt.Errorf("%q is not a number of hours, days or weeks, such as 36h, 7d or 2w", text)
	}
	return duration(n, length), nil
}

// duration multiplies without overflowing, which would turn a long retention into none.
func duration(n int, unit time.Duration) time.Duration {
	return min(time.Duration(n), 1<<62/unit) * unit
}

// splitUnit splits a positive number from a one-letter unit. The unit is empty if there is no such number.
func splitUnit(text string) (n int, unit string) {
	i := max(0, len(text)-1)
	n, err := strconv.Atoi(text[:i])
	if err != nil || n < 1 {
		return 0, ""
	}
	return n, text[i:]
}

// Surplus returns the backups of one cluster that the policy does not keep. Lists are newest first.
// The policy is applied twice. A damaged backup must not displace a restorable one, and it must
// not be removed early either, since its packs may only be archived.
func (k Keep) Surplus(all, restorable []*Manifest, now time.Time) []*Manifest {
	if len(restorable) == 0 {
		return nil
	}
	// Positions cannot order backups between which no key has changed, though users may have. One that a
	// single clock has dated in the future may be the older one.
	newest := restorable[0]
	peer := slices.IndexFunc(restorable, func(m *Manifest) bool { return m.TimeAgreed || !m.Time.After(now) })
	var unordered []*Manifest
	if peer > 0 && newest.Position().Within(restorable[peer].Position()) {
		unordered = restorable[peer : peer+1]
	}
	return Except(all, slices.Concat(unordered, k.selects(all, now), k.selects(restorable, now)))
}

// selects applies the policy by two dates, so that a correction alone removes no backup (BS9).
func (k Keep) selects(backups []*Manifest, now time.Time) []*Manifest {
	corrected := func(m *Manifest) time.Time { return m.Time }
	byAge := func(m *Manifest) time.Time { return now.Add(-m.age(now)) }
	return append(k.selectsBy(corrected, backups, now), k.selectsBy(byAge, backups, now)...)
}

func (k Keep) selectsBy(date func(*Manifest) time.Time, backups []*Manifest, now time.Time) (kept []*Manifest) {
	rules := []struct {
		left   int
		period func(time.Time) string
		last   string
	}{
		{left: k.Days, period: func(t time.Time) string { return t.Format(time.DateOnly) }},
		{left: k.Weeks, period: func(t time.Time) string { year, week := t.ISOWeek(); return fmt.Sprint(year, "/", week) }},
		{left: k.Months, period: func(t time.Time) string { return t.Format("2006-01") }},
	}
	for i, m := range backups {
		// A backup is the base for all times up to the next one, so that one's age counts.
		stays := i < max(1, k.Last) || k.Within > 0 && backups[i-1].age(now) < k.Within
		for j := range rules {
			r := &rules[j]
			if period := r.period(date(m).UTC()); r.left > 0 && period != r.last {
				r.last, stays = period, true
				r.left--
			}
		}
		if stays {
			kept = append(kept, m)
		}
	}
	return kept
}
