package backup

import (
	"context"
	"slices"
	"sort"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// An excerpt is a history with all backups, but only the segments from one of them up to some time. A
// restore uses it if the other segments cannot change the result, and otherwise reads them all (docs/design/backups.md).
type excerpt struct {
	*History
	base *Manifest
	last *Segment // of the cluster, if that follows the excerpt
}

// window is a location whose listing has only the segments around a range of time.
type window struct {
	locations.Storage
	Interval
	earlier, later []locations.Object // those that the last listing has left out
}

// List implements Storage, for segments. It adds one at each end, because their interval may exceed the margin.
func (w *window) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	all, err := ListOwn(ctx, w.Storage, prefix)
	index := func(t time.Time) int {
		name := nameBefore(prefix, t)
		return sort.Search(len(all), func(i int) bool { return all[i].Name > name })
	}
	start, end := max(0, index(w.From.Add(-SegmentMargin))-1), len(all)
	if !w.To.Equal(Latest) {
		end = max(start, min(end, index(w.To.Add(SegmentMargin))+1))
	}
	w.earlier, w.later = all[:start], all[end:]
	return all[start:end], err
}

// excerpt loads the segments from a backup up to a time. If base is nil, that is the newest backup which is not
// later. It returns nil if an excerpt does not suffice. c keeps what was read, uncorrected, for its refresh.
func (c *Catalog) excerpt(ctx context.Context, cluster string, base *Manifest, at time.Time) (_ *excerpt, err error) {
	if c.Manifests, err = loadAll(ctx, c.From, locations.ManifestPrefix, Load, nil); err != nil {
		return nil, err
	}
	chosen := base != nil
	if !chosen {
		if base = c.corrected().History(cluster).newestBy(at); base == nil {
			return nil, nil
		}
	}
	w := &window{Storage: c.From, Interval: Interval{base.Time, at}}
	if c.Segments, err = loadAll(ctx, w, locations.SegmentPrefix, LoadSegment, nil); err != nil {
		return nil, err
	}
	part := c.corrected()
	x := &excerpt{History: part.History(cluster), base: base}
	if !chosen {
		if x.base = x.newestBy(at); x.base == nil || x.base.ID != base.ID {
			return nil, nil
		}
	}
	if !x.beginsBeforeBase() || x.followsSlowWriter(part.Segments, w.earlier) {
		return nil, nil
	}
	if len(w.later) > 0 && !(x.timesAreFinal(part.Segments, w.later, at) && x.describesRestores()) {
		return nil, nil
	}
	if x.last, err = LastSegmentAmong(ctx, c.From, w.later, cluster); err != nil || !x.datesReplacement(ctx, c.From) {
		return nil, err
	}
	err = part.listNamedPacks(ctx)
	x.Packs = part.packs
	return x, err
}

// corrected returns a copy of the catalog's manifests and segments with their times corrected.
func (c *Catalog) corrected() *Catalog {
	fixed := &Catalog{From: c.From, Manifests: copies(c.Manifests), Segments: copies(c.Segments)}
	redate(fixed.Manifests, fixed.Segments)
	return fixed
}

func copies[T any](all []loaded[T]) []loaded[T] {
	all = slices.Clone(all)
	for i, l := range all {
		if l.Value != nil {
			all[i].Value = new(*l.Value)
		}
	}
	return all
}

// newestBy returns the newest backup that is not from after a time, or nil.
func (h *History) newestBy(at time.Time) *Manifest {
	if i := slices.IndexFunc(h.Backups, func(m *Manifest) bool { return !m.Time.After(at) }); i >= 0 {
		return h.Backups[i]
	}
	return nil
}

// beginsBeforeBase reports whether earlier segments can add nothing to the base. No segment claims a time
// after that in its name, and positions go back only with a new timeline, except in releases without Written.
func (x *excerpt) beginsBeforeBase() bool {
	if len(x.Segments) == 0 || x.base.Time.Sub(TimeInID(x.base.ID)).Abs() > time.Millisecond { // a clock was wrong
		return false
	}
	first := x.Segments[0]
	return !first.Written.IsZero() && first.Timeline == x.base.Timeline && first.Before(x.base) && !WrittenAt(first.ID).After(x.base.Time)
}

// followsSlowWriter reports whether the store may have received an earlier segment after the first one of the
// excerpt. A second recording with a slow clock gives such names to changes that the base lacks. The times of
// a copy that was made after the base cannot rule that out.
func (x *excerpt) followsSlowWriter(segments []loaded[Segment], earlier []locations.Object) bool {
	first := slices.IndexFunc(segments, func(l loaded[Segment]) bool { return l.Value == x.Segments[0] })
	stored := segments[first].Modified
	if stored.Sub(x.base.Time) > SegmentMargin {
		return true
	}
	return slices.ContainsFunc(earlier, func(o locations.Object) bool { return o.Modified.Sub(stored) > storeApart })
}

// timesAreFinal reports whether no later segment can correct a time that matters. That takes a majority of
// clocks, and a store that confirms them and has received nothing later at an earlier time (dateRecording).
func (x *excerpt) timesAreFinal(segments []loaded[Segment], later []locations.Object, at time.Time) bool {
	byStore := Latest
	for _, o := range later {
		byStore = MinTime(byStore, o.Modified)
	}
	for _, l := range slices.Backward(segments) {
		byStore = MinTime(byStore, l.Modified)
		if s := l.Value; s != nil && s.ClusterID == x.base.ClusterID {
			if !s.TimeAgreed || l.Modified.Sub(s.Written) > storeApart || s.Written.Sub(byStore) > storeApart {
				return false
			}
		}
	}
	// A correction lowers the time of a backup, but not below that of its last write.
	return !slices.ContainsFunc(x.Backups, func(m *Manifest) bool {
		earlier := m.Time.Before(x.base.Time) && m.Position().Within(x.base.Position())
		return !m.TimeAgreed && !earlier && !MinTime(m.Time, timeOfLast(m.Position())).After(at)
	})
}

// describesRestores reports whether a restore into the cluster during the excerpt would show in it.
func (x *excerpt) describesRestores() bool {
	return x.LastSegment().Site != nil || !slices.ContainsFunc(x.Backups, func(m *Manifest) bool { return m.Scheduled })
}

// datesReplacement reports false if only the segments tell since when the cluster has had a successor.
func (x *excerpt) datesReplacement(ctx context.Context, from locations.Storage) bool {
	if site := x.withLast().LastSegment().Site; site == nil || site.Successor == "" {
		return true
	}
	n, err := readNotice(ctx, from, x.base.ClusterID)
	return err == nil && !n.Time.IsZero()
}

// withLast returns a history that tells the cluster's fate.
func (x *excerpt) withLast() *History {
	if x.last == nil {
		return x.History
	}
	return &History{Backups: x.Backups, Segments: append(slices.Clone(x.Segments), x.last)}
}
