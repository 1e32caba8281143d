package backup

import (
	"context"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// SegmentMargin allows for the difference between the clocks that name a backup and its segments.
const SegmentMargin = 10 * time.Minute

// recent is a location whose listings omit the backups and segments from before some time.
type recent struct {
	locations.Storage
	since time.Time
}

// List implements Storage, for manifests and segments.
func (r recent) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	since := r.since
	if prefix == locations.SegmentPrefix {
		since = since.Add(-SegmentMargin)
	}
	return locations.ListPart(ctx, r.Storage, prefix, locations.Part{After: nameBefore(prefix, since)})
}

// nameBefore returns a name that sorts just before those of the manifests or segments from a time on.
func nameBefore(prefix string, t time.Time) string {
	return prefix + t.UTC().Format("20060102T150405.000")
}
