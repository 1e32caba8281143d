package pebblefix

import (
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/ringfort/ringfort/internal/durable"
)

// manifestMarker begins the name of the empty file that says which manifest is current.
const manifestMarker = "marker.manifest."

// OrderManifests makes a change of the manifest safe against a power cut. Pebble creates the manifest, creates
// its marker and removes the old marker, and only then syncs the directory. A file system may keep any of those
// changes without the earlier ones, which leaves a marker without its manifest, or no marker.
func OrderManifests(fs vfs.FS) vfs.FS { return orderingFS{fs} }

type orderingFS struct{ vfs.FS }

// Create implements vfs.FS.
func (fs orderingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if !strings.HasPrefix(fs.PathBase(name), manifestMarker) {
		return fs.FS.Create(name, category)
	}
	if err := durable.SyncDir(fs.FS, fs.PathDir(name)); err != nil {
		return nil, err
	}
	marker, err := fs.FS.Create(name, category)
	if err != nil {
		return nil, err
	}
	if err := durable.SyncDir(fs.FS, fs.PathDir(name)); err != nil {
		return nil, errors.Join(err, marker.Close())
	}
	return marker, nil
}
