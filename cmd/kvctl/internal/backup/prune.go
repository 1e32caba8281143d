package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Keep says which backups stay: the newest of so many days, weeks and months that have one.
type Keep struct{ Days, Weeks, Months int }

// ParseKeep reads such as "7d,4w,6m".
func ParseKeep(text string) (k Keep, err error) {
	units := map[string]*int{"d": &k.Days, "w": &k.Weeks, "m": &k.Months}
	for _, part := range strings.Split(text, ",") {
		number, unit := part[:max(0, len(part)-1)], part[max(0, len(part)-1):]
		n, err := strconv.Atoi(number)
		if units[unit] == nil || err != nil || n < 1 || *units[unit] != 0 {
			return Keep{}, fmt.Errorf("%q is not such as 7d,4w,6m: the newest backup of each of 7 days, 4 weeks and 6 months", text)
		}
		*units[unit] = n
	}
	return k, nil
}

// rule keeps the newest backup of each period, for as many as are left.
type rule struct {
	left   int
	period func(time.Time) string
	last   string
}

func (k Keep) rules() []rule {
	return []rule{
		{left: k.Days, period: func(t time.Time) string { return t.Format(time.DateOnly) }},
		{left: k.Weeks, period: func(t time.Time) string { year, week := t.ISOWeek(); return fmt.Sprint(year, "/", week) }},
		{left: k.Months, period: func(t time.Time) string { return t.Format("2006-01") }},
	}
}

// surplus are those of backups, newest first, that need not stay. Each cluster's are looked at by
// themselves, and its newest one always stays.
func (k Keep) surplus(backups []*Manifest) (gone []*Manifest) {
	clusters := make(map[string][]rule)
	for _, m := range backups {
		rules, known := clusters[m.ClusterID]
		if !known {
			rules = k.rules()
			clusters[m.ClusterID] = rules
		}
		stays := !known
		for i := range rules {
			r := &rules[i]
			if period := r.period(m.Time.UTC()); r.left > 0 && period != r.last {
				r.last, stays = period, true
				r.left--
			}
		}
		if !stays {
			gone = append(gone, m)
		}
	}
	return gone
}

// Pruned is what Prune has removed.
type Pruned struct {
	Backups []*Manifest // newest first
	Bytes   int64       // of packs
}

// Prune removes the backups that need not stay, and then the packs that none names any more. Those that are
// young may be part of a backup under way. With dry it only says which backups would go.
func Prune(ctx context.Context, in Storage, keep Keep, dry bool) (*Pruned, error) {
	began := time.Now() // it knows nothing of backups that are made from now on
	var all []*Manifest
	for m, err := range newestFirst(ctx, in) {
		if err != nil { // nobody knows which packs a damaged one needs
			return nil, fmt.Errorf("nothing was removed: %w", err)
		}
		all = append(all, m)
	}
	done := &Pruned{Backups: keep.surplus(all)}
	if dry {
		return done, nil
	}
	segments, _, err := loadSegments(ctx, in)
	if err != nil {
		return nil, err
	}
	named := make(map[string]bool)
	for _, m := range all {
		if !slices.Contains(done.Backups, m) {
			for _, p := range m.packs() {
				named[p.name()] = true
			}
			continue
		}
		if err := in.Delete(ctx, manifestPrefix+m.ID+manifestSuffix); err != nil {
			return nil, err
		}
	}
	last := make(map[string]*Segment) // of each cluster: Follow goes on from there
	for _, s := range segments {
		last[s.ClusterID] = s
	}
	for _, s := range segments {
		if s != last[s.ClusterID] && !needed(s, all, done.Backups) {
			if err := in.Delete(ctx, segmentPrefix+s.ID+manifestSuffix); err != nil {
				return nil, err
			}
			continue
		}
		for _, p := range s.Packs {
			named[p.name()] = true
		}
	}
	objects, err := in.List(ctx, packPrefix)
	for _, o := range objects {
		if named[o.Name] || began.Sub(o.Modified) < orphanAge {
			continue
		}
		if e := in.Delete(ctx, o.Name); e != nil {
			err = errors.Join(err, e)
			continue
		}
		done.Bytes += o.Bytes
	}
	return done, err
}
