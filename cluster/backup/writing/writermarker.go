package writing

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"

	"github.com/ringfort/ringfort/cluster/backup"
	"github.com/ringfort/ringfort/cluster/backup/locations"
)

const WriterMarkerPrefix = "writers/"

// writerMarker matches the names that MarkForWriters gives.
var writerMarker = regexp.MustCompile(`^` + WriterMarkerPrefix + `[0-9a-f]{32}$`)

// IsWriterMarker reports whether MarkForWriters could have returned a name.
func IsWriterMarker(name string) bool { return writerMarker.MatchString(name) }

// MarkForWriters writes an object with a new name, and returns that. A node that can read the object uses this
// very location: neither a directory of its own, nor a copy that has the markers of earlier days (BS11).
func MarkForWriters(ctx context.Context, to locations.Storage, random io.Reader) (string, error) {
	var id [16]byte
	if _, err := io.ReadFull(random, id[:]); err != nil {
		return "", fmt.Errorf("name the marker of a backup: %w", err)
	}
	name := fmt.Sprintf("%s%x", WriterMarkerPrefix, id)
	if err := to.Put(ctx, name, []byte("The nodes write their parts of one backup only while this file exists.\n")); err != nil {
		return "", fmt.Errorf("write %s: %w", name, err)
	}
	return name, nil
}

// UnmarkForWriters deletes a marker, and those that dead coordinators have left. Leaving them does no harm.
func UnmarkForWriters(ctx context.Context, in locations.Storage, marker string) {
	listed, _ := in.List(ctx, WriterMarkerPrefix) // the next backup tries again
	if err := in.Delete(ctx, marker); err != nil {
		return
	}
	own := slices.IndexFunc(listed, func(o locations.Object) bool { return o.Name == marker })
	for _, o := range listed {
		if own >= 0 && IsWriterMarker(o.Name) && listed[own].Modified.Sub(o.Modified) > backup.OrphanAge {
			_ = in.Delete(ctx, o.Name)
		}
	}
}
