package backup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// This file corrects, in memory, the times that one wrong clock has written to a location (docs/design/backups.md).
// The evidence is the versions, which are shard time, and the times at which the store received the objects.

// storeApart is how far a store's times may be from the cluster's. Some stores round them to 2 s.
const storeApart = 5 * time.Second

func VersionTime(version uint64) time.Time { return time.UnixMicro(int64(version)).UTC() }

func MinTime(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func MaxTime(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// credible reports whether a store can have received an object with position p at this time.
func credible(stored time.Time, p Position) bool {
	return !stored.Add(storeApart).Before(VersionTime(p.Newest()))
}

// redate lowers Until if it is after limit, or after the time at which the segment was stored.
func (s *Segment) redate(stored, limit time.Time) {
	if s.TimeAgreed {
		return
	}
	if to := PositionOf(s.To); s.Until.After(limit) || s.Until.Sub(stored) > storeApart && credible(stored, to) {
		s.Until = MinTime(s.Until, MinTime(limit, VersionTime(to.Newest())).Add(-ClocksApart))
	}
}

// redateSegments corrects the segments of one timeline, which are in the order of their names.
func redateSegments(segments []loaded[Segment], backups []loaded[Manifest]) {
	limit, end := Latest, PositionOf(segments[len(segments)-1].Value.To)
	for _, m := range backups {
		if at := m.Value.Position(); end.Within(at) {
			limit = MinTime(limit, end.lacksBy(at))
		}
	}
	for i, l := range slices.Backward(segments) {
		s := l.Value
		if s.TimeAgreed {
			limit = Latest
			continue
		}
		if i+1 < len(segments) {
			next := segments[i+1].Value
			if to, beyond := PositionOf(s.To), PositionOf(next.To); to.Within(beyond) {
				limit = MinTime(limit, to.lacksBy(beyond))
			} else {
				limit = Latest
			}
			if next.Previous == s.ID { // a recording lowers its time only to correct it
				limit = MinTime(limit, next.claimed)
			}
		}
		s.redate(l.Modified, limit)
	}
	// Earlier releases repeat a wrong time until their clock has reached it.
	for i := 1; i < len(segments); i++ {
		if was, s := segments[i-1].Value, segments[i].Value; was.Until.Before(was.claimed) && s.claimed.Equal(was.claimed) {
			s.redate(segments[i].Modified, VersionTime(PositionOf(s.To).Newest()))
		}
	}
}

// redateBackups corrects the backups of one timeline, so that their times are in the order of their positions.
func redateBackups(backups []loaded[Manifest], segments []loaded[Segment]) {
	slices.SortStableFunc(backups, func(a, b loaded[Manifest]) int {
		return cmp.Or(a.Value.Position().Compare(b.Value.Position()), a.Modified.Compare(b.Modified))
	})
	limit := Latest // a time by which the cluster had left the position
	for i, l := range slices.Backward(backups) {
		m, at := l.Value, l.Value.Position()
		if i+1 < len(backups) {
			next := backups[i+1]
			if beyond := next.Value.Position(); at.Within(beyond) {
				limit = MinTime(limit, at.lacksBy(beyond))
			} else {
				limit = Latest
			}
			// The store and the next backup outvote a clock that has taken the versions with it.
			if t := next.Value.Time; m.Time.After(t) && !l.Modified.After(t) && t.Sub(next.Modified) <= storeApart {
				m.Time = l.Modified.UTC().Truncate(time.Microsecond)
			}
		}
		if m.TimeAgreed {
			continue
		}
		limit = MinTime(limit, leftBy(at, segments))
		if m.Time.Sub(l.Modified) > storeApart && credible(l.Modified, at) {
			m.Time = l.Modified.UTC().Truncate(time.Microsecond)
		}
		if m.Time.Sub(limit) > ClocksApart {
			m.Time = MinTime(m.Time, cmp.Or(timeOfLast(at), limit.Add(-time.Microsecond)))
		}
	}
	orderTimes(backups)
}

// versionsAhead reports whether more than one clock says that a backup is older than its versions.
func versionsAhead(l loaded[Manifest]) bool {
	m, at := l.Value, l.Value.Position()
	return !credible(m.Time, at) && (m.TimeAgreed || !credible(l.Modified, at))
}

// orderTimes raises the times that a slow clock has written. The backups are in the order of their positions.
func orderTimes(backups []loaded[Manifest]) {
	ahead := slices.ContainsFunc(backups, versionsAhead)
	var before *Manifest // the one with the latest time so far
	for _, l := range backups {
		m, at := l.Value, l.Value.Position()
		newest := VersionTime(at.Newest())
		behind := !ahead && !credible(m.Time, at)
		if behind {
			m.Time = newest
		}
		if before != nil && !m.Time.After(before.Time) && before.Position().Within(at) {
			// Between agreed times, a higher position may have writes that the cluster has lost since.
			if behind || !at.Within(before.Position()) && (!m.TimeAgreed || !before.TimeAgreed || newest.After(before.Time)) {
				m.Time = MaxTime(newest, before.Time.Add(time.Microsecond))
			}
		}
		if before == nil || !m.Time.Before(before.Time) {
			before = m
		}
	}
}

// timeOfLast returns the time of the last write in a position, or zero if there is none.
func timeOfLast(p Position) time.Time {
	if p.Newest() == 0 {
		return time.Time{}
	}
	return VersionTime(p.Newest())
}

// leftBy returns a time by which the segments have a version that p lacks, or Latest.
func leftBy(p Position, segments []loaded[Segment]) time.Time {
	i := sort.Search(len(segments), func(i int) bool { return !PositionOf(segments[i].Value.To).Within(p) })
	if i == len(segments) || !p.Within(PositionOf(segments[i].Value.To)) {
		return Latest
	}
	return p.lacksBy(PositionOf(segments[i].Value.To))
}

// redate corrects all times, and sorts the backups oldest first. Both lists are in the order of their names.
func redate(backups []loaded[Manifest], segments []loaded[Segment]) {
	type timeline struct {
		cluster string
		number  int
	}
	// An earlier release writes no timeline, and so continues the last one.
	current := make(map[string]int)
	continued := func(cluster string, number *int) timeline {
		*number = cmp.Or(*number, current[cluster])
		current[cluster] = *number
		return timeline{cluster, *number}
	}
	changes, copies := make(map[timeline][]loaded[Segment]), make(map[timeline][]loaded[Manifest])
	begun := make(map[timeline]time.Time)
	for _, s := range segments {
		if s.Damage == nil {
			t := continued(s.Value.ClusterID, &s.Value.Timeline)
			if t.number > 0 && changes[t] == nil {
				begun[t] = begunBy(s.Value, segments)
			}
			changes[t] = append(changes[t], s)
		}
	}
	clear(current)
	for _, m := range backups {
		if m.Damage == nil {
			for t, since := range begun { // the backups that name it may have been pruned
				if t.cluster == m.Value.ClusterID && m.Value.Time.After(since) {
					current[t.cluster] = max(current[t.cluster], t.number)
				}
			}
			t := continued(m.Value.ClusterID, &m.Value.Timeline)
			copies[t] = append(copies[t], m)
		}
	}
	for t, some := range changes {
		redateSegments(some, copies[t])
		dateRecording(some)
	}
	for t, some := range copies {
		redateBackups(some, changes[t])
	}
	slices.SortStableFunc(backups, func(a, b loaded[Manifest]) int { return dateOf(a).Compare(dateOf(b)) })
}

// begunBy returns a time by which a timeline had begun, given the first of its segments that is left.
func begunBy(first *Segment, all []loaded[Segment]) time.Time {
	if first.Previous == "" || slices.ContainsFunc(all, func(s loaded[Segment]) bool { return IDOf(s.Name) == first.Previous }) {
		return WrittenAt(first.ID)
	}
	return WrittenAt(first.Previous)
}

// age returns how old a backup is for its retention. A correction alone does not make it old.
func (m *Manifest) age(now time.Time) time.Duration {
	if claimed := TimeInID(m.ID); !claimed.After(now) {
		return now.Sub(MaxTime(claimed, m.Time))
	}
	return now.Sub(m.Time)
}

// dateOf returns the time of a backup, or that in its name if it is unreadable.
func dateOf(l loaded[Manifest]) time.Time {
	if l.Value != nil {
		return l.Value.Time
	}
	return TimeInID(IDOf(l.Name))
}

func TimeInID(id string) time.Time {
	text, _, _ := strings.Cut(id, "-")
	t, _ := time.Parse(BackupTimeLayout, text) // an impossible date sorts first
	return t
}

// loadListed loads a manifest, or notes its damage. It returns false if Prune has removed it since the listing.
func loadListed(ctx context.Context, from locations.Storage, o locations.Object) (_ loaded[Manifest], found bool, _ error) {
	m, err := Load(ctx, from, IDOf(o.Name))
	if locations.IsDamage(err) {
		return loaded[Manifest]{Object: o, Damage: err}, true, nil
	}
	if errors.Is(err, fs.ErrNotExist) {
		if now, e := IDs(ctx, from); e == nil && !slices.Contains(now, IDOf(o.Name)) {
			return loaded[Manifest]{}, false, nil
		}
	}
	return loaded[Manifest]{Object: o, Value: m}, err == nil, err
}

// outlines returns the listed backups oldest first. They lack their packs, so that they take little memory.
func outlines(ctx context.Context, from locations.Storage, listed []locations.Object) ([]loaded[Manifest], error) {
	all := make([]loaded[Manifest], len(listed))
	err := eachObject(ctx, readingSteps[locations.ManifestPrefix], listed, sizeOfObject, func(ctx context.Context, i int, o locations.Object) error {
		l, found, err := loadListed(ctx, from, o)
		if found {
			l.Value.dropContents()
			all[i] = l
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(l loaded[Manifest]) bool { return l.Name == "" })
	redate(all, nil)
	return all, nil
}

func (m *Manifest) dropContents() {
	if m == nil {
		return
	}
	m.Access = nil
	for i := range m.Ranges {
		m.Ranges[i].Packs = nil
	}
}

// whole loads the manifest of an outline, with its corrections.
func (m *Manifest) whole(ctx context.Context, from locations.Storage) (*Manifest, error) {
	whole, err := Load(ctx, from, m.ID)
	if err == nil {
		whole.Time, whole.Timeline = m.Time, m.Timeline
	}
	return whole, err
}
