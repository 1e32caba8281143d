package backup

import (
	"bytes"
	"fmt"
	"io"
	"strings"
)

// Size limits of the objects in a backup location. Each is well above what kvctl writes.
const (
	maxManifestBytes = 256 << 20 // about a million packs; larger backups have indexes
	maxSegmentBytes  = 4 << 20   // two positions, with a version for every slot at worst
	maxPackBytes     = 128 << 20 // compressed or not; also for an index
	maxWindowBytes   = 32 << 20  // the memory that a zstd frame may ask for
)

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
