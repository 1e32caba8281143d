package restores

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/fanout"
)

const (
	// tailBatch is how many new segments an advance usually takes.
	tailBatch = 16
	// tailOverlap is how far before the last segment a listing begins. When a recording moves to another
	// node, its segments can appear out of order.
	tailOverlap = 30 * time.Second
)

// tailFiles is a location that remembers the segments around a cursor.
type tailFiles struct {
	locations.Storage
	listed   []string // the IDs of segments, in order
	segments map[string]*backup.Segment

	hinted      bool      // listed is from the list of the newest segments, and not from the directory
	last        string    // of the cursor at the last poll
	confirmedAt time.Time // when the directory was last read, or the cursor has advanced
}

// polled is a cluster's next segments, preceded by a few that the cursor has passed.
type polled struct {
	segments  []*backup.Segment
	more      bool
	damagedID string // the last one that cannot be read
	damage    error
}

// poll lists again if an idle segment has just been replaced, which must not pass for the end of the recording.
// With thorough, it does not rely on the list of the newest segments.
func (f *tailFiles) poll(ctx context.Context, c *Cursor, now time.Time, thorough bool) (polled, error) {
	if f.last != "" && f.last != c.Last {
		f.confirmedAt = now
	}
	f.last = c.Last
	// A segment is written in each interval. If the list shows none, its writer may have stopped updating it.
	mayHint := !thorough && c.Site.ListsNewest && now.Sub(f.confirmedAt).Abs() < 2*c.Site.Every
	if f.hinted && !mayHint {
		f.listed = nil
	}
	for try := range backup.ListTries {
		found, err := f.pollOnce(ctx, c, now, mayHint && try == 0)
		if err != nil || !found.more || slices.ContainsFunc(found.segments, func(s *backup.Segment) bool { return s.ID > c.Last }) {
			return found, err
		}
	}
	return polled{}, errors.New("the listed segments keep disappearing before they can be read")
}

func (f *tailFiles) pollOnce(ctx context.Context, c *Cursor, now time.Time, mayHint bool) (found polled, err error) {
	want := max(tailBatch, len(c.Held)) // each advance reads the held ones again
	passed, _ := slices.BinarySearch(f.listed, c.Last)
	found.more = len(f.listed)-passed > want+1 // a backlog is listed only once
	if !found.more {
		if err := f.list(ctx, c, now, mayHint); err != nil {
			return found, err
		}
		passed, _ = slices.BinarySearch(f.listed, c.Last)
	}
	ids := f.listed[max(0, passed-tailBatch):]
	held := make(map[string]bool, len(c.Held))
	for _, id := range c.Held {
		held[id] = true
	}
	maps.DeleteFunc(f.segments, func(id string, _ *backup.Segment) bool {
		_, listed := slices.BinarySearch(ids, id)
		return !listed && !held[id]
	})
	for len(ids) > 0 && want > 0 {
		batch := ids[:min(len(ids), want)]
		ids = ids[len(batch):]
		segments, errs := f.load(ctx, batch)
		for i, s := range segments {
			switch err := errs[i]; {
			case errors.Is(err, fs.ErrNotExist): // a later one has replaced it, or will reveal the gap
				found.more = found.more || batch[i] > c.Last
			case locations.IsDamage(err):
				found.damagedID, found.damage = batch[i], err
			case err != nil:
				return found, err
			case s.ClusterID == c.Cluster:
				found.segments = append(found.segments, s)
				if s.ID > c.Last {
					want--
				}
			}
		}
	}
	if len(ids) == 0 {
		f.listed = nil
	}
	found.more = found.more || len(ids) > 0
	return found, nil
}

func (f *tailFiles) list(ctx context.Context, c *Cursor, now time.Time, mayHint bool) error {
	if mayHint {
		if ids := backup.NewestSince(ctx, f.Storage, c.Cluster, c.Last); ids != nil {
			f.listed, f.hinted = ids, true
			return nil
		}
	}
	names, err := locations.NamesAfter(ctx, f.Storage, locations.SegmentPrefix, locations.SegmentPrefix+backup.WrittenAt(c.Last).Add(-tailOverlap).Format(backup.SegmentTimeLayout))
	if err != nil {
		return err
	}
	f.listed, f.hinted = nil, false
	for _, name := range names {
		if backup.OwnNames[locations.SegmentPrefix].MatchString(strings.TrimPrefix(name, locations.SegmentPrefix)) {
			f.listed = append(f.listed, backup.IDOf(name))
		}
	}
	slices.Sort(f.listed)
	if len(f.listed) == 0 && c.Site.Every != 0 { // an empty mount point must not pass for an idle primary
		return errors.New("the location no longer has the recorded changes: check that it is mounted")
	}
	f.confirmedAt = now
	return nil
}

func (f *tailFiles) load(ctx context.Context, ids []string) ([]*backup.Segment, []error) {
	segments, errs := fanout.Try(tailBatch, ids, func(id string) (*backup.Segment, error) {
		if s := f.segments[id]; s != nil {
			return s, nil
		}
		return backup.LoadSegment(ctx, f.Storage, id)
	})
	for i, s := range segments {
		f.segments[ids[i]] = s
	}
	return segments, errs
}

func (f *tailFiles) loadAll(ctx context.Context, ids []string) ([]*backup.Segment, error) {
	segments, errs := f.load(ctx, ids)
	return segments, cmp.Or(errs...)
}
