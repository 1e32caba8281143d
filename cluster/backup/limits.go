package backup

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
)

// The folders of a backup location.
const (
	manifestPrefix = "backups/"
	segmentPrefix  = "changes/"
	packPrefix     = "packs/"
)

// Size limits of the objects in a backup location. Each is well above what kvctl writes.
const (
	maxManifestBytes = 256 << 20 // about a million packs; larger backups have indexes
	maxSegmentBytes  = 4 << 20   // two positions, with a version for every slot at worst
	maxPackBytes     = 128 << 20 // compressed or not; also for an index
	maxWindowBytes   = 32 << 20  // the memory that a zstd frame may ask for
)

// segmentsAtOnce is how many small objects are read or deleted concurrently.
const segmentsAtOnce = 32

func maxBytes(name string) int64 {
	switch {
	case strings.HasPrefix(name, manifestPrefix):
		return maxManifestBytes
	case strings.HasPrefix(name, segmentPrefix):
		return maxSegmentBytes
	}
	return maxPackBytes
}

// readObject reads the named object from r, unless it is too large for its kind. size is the length
// that the storage reports, or 0 if that is unknown.
func readObject(name string, r io.Reader, size int64) ([]byte, error) {
	limit := maxBytes(name)
	if size <= limit {
		data := bytes.NewBuffer(make([]byte, 0, max(size, 0)+bytes.MinRead))
		if n, err := data.ReadFrom(io.LimitReader(r, limit+1)); err != nil || n <= limit {
			return data.Bytes(), err
		}
	}
	return nil, &DamagedError{name, fmt.Sprintf("is larger than the limit of %d MiB", limit>>20)}
}

// DamagedError says which object of a backup is not what it was.
type DamagedError struct{ Object, What string }

func (e *DamagedError) Error() string { return e.Object + " " + e.What }

// InPack reports whether the object is a pack, as opposed to a manifest or a segment.
func (e *DamagedError) InPack() bool { return strings.Contains(e.Object, packPrefix) }

func isDamage(err error) bool {
	_, is := errors.AsType[*DamagedError](err)
	return is
}
