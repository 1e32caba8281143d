package backup

import (
	"context"
	"time"
)

// segmentMargin allows for the difference between the clocks that name a backup and its segments.
const segmentMargin = 10 * time.Minute

// recent is a location whose listings omit the backups and segments from before some time. The size
// of its Catalog does not depend on how many backups are retained.
type recent struct {
	Storage
	since func() time.Time
}

// List implements Storage.
func (r recent) List(ctx context.Context, prefix string) ([]Object, error) {
	since := r.since()
	switch prefix {
	case manifestPrefix:
	case segmentPrefix:
		since = since.Add(-segmentMargin)
	default:
		return r.Storage.List(ctx, prefix)
	}
	objects, err := listOwn(ctx, r.Storage, prefix)
	return objects[len(upTo(objects, prefix, since)):], err
}
