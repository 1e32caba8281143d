package locations

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
)

// The folders of a backup location.
const (
	ManifestPrefix = "backups/"
	SegmentPrefix  = "changes/"
	PackPrefix     = "packs/"
)

// Size limits of the objects in a backup location. Each is well above what kvctl writes.
const (
	MaxManifestBytes = 256 << 20 // about a million packs; larger backups have indexes
	MaxSegmentBytes  = 4 << 20   // two positions, with a version for every slot at worst
	MaxPackBytes     = 128 << 20 // compressed or not; also for an index
	MaxWindowBytes   = 32 << 20  // the memory that a zstd frame may ask for
)

// ObjectsAtOnce is how many small objects are read or deleted concurrently.
const ObjectsAtOnce = 32

func MaxBytes(name string) int64 {
	switch {
	case strings.HasPrefix(name, ManifestPrefix):
		return MaxManifestBytes
	case strings.HasPrefix(name, SegmentPrefix):
		return MaxSegmentBytes
	}
	return MaxPackBytes
}

// ReadObject reads the named object from r, unless it is too large for its kind. size is the length
// that the storage reports, or 0 if that is unknown.
func ReadObject(name string, r io.Reader, size int64) ([]byte, error) {
	limit := MaxBytes(name)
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
func (e *DamagedError) InPack() bool { return strings.Contains(e.Object, PackPrefix) }

func IsDamage(err error) bool {
	_, is := errors.AsType[*DamagedError](err)
	return is
}
