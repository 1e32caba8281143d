// Package dbformat names the format in which a node's Pebble databases are written.
package dbformat

import (
	"fmt"
	"strconv"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/atomicfs"

	"github.com/ringfort/ringfort/internal/kverr"
)

// Version is that of the state database. A database that is opened is raised to it, and no
// build whose Pebble knows less opens it again. So it is raised by a decision, one
// release after the Pebble that knows the new one came in, and not by an update of
// Pebble, as pebble.FormatNewest would be: the way back to the last release stays open.
const Version = pebble.FormatValueSeparation

// MaxManifestBytes is the size at which a database replaces its manifest, the log of its changes to
// files. Pebble's default of 128 MiB is too much for a small disk, and slows a start. A database whose
// list of files is longer waits until it has logged as much again.
const MaxManifestBytes = 2 << 20

// marker is the name under which Pebble keeps the version in a database's directory.
const marker = "format-version"

// Check refuses a database that a newer Pebble has raised, with an error of kind
// Format: Pebble refuses it too, but with an error that looks like any other.
func Check(fs vfs.FS, dir string) error {
	if _, err := fs.Stat(dir); err != nil {
		return nil // a new one; Pebble checks whatever else it is
	}
	value, err := atomicfs.ReadMarker(fs, dir, marker)
	if err != nil {
		return fmt.Errorf("read the format of %s: %w", dir, err)
	}
	if value == "" {
		return nil
	}
	if v, err := strconv.ParseUint(value, 10, 64); err != nil || v > uint64(pebble.FormatNewest) {
		return kverr.New(kverr.Format, "the database in %s has Pebble format %s, but this version supports up to %d: run the version that wrote it, or a newer one",
			dir, value, pebble.FormatNewest)
	}
	return nil
}
