package history

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// This file gives up history at once, for a write that needs its disk space.

// shedTimeout bounds how long that write waits for a recorder that is busy.
const shedTimeout = time.Second

// Bytes returns the size of the files.
func (s *Store) Bytes() int64 { return s.files.bytes.Load() }

// Shed deletes so many bytes of the oldest files, whatever the limits. It returns how many are gone.
func (s *Store) Shed(bytes int64) int64 {
	if s.Bytes() == 0 {
		return 0
	}
	ctx, cancel := context.WithTimeout(context.Background(), shedTimeout)
	defer cancel()
	// The size is fixed now, because the recorder may already be evicting to free the same space.
	before, size := s.evicted.Load(), s.Bytes()-bytes
	_ = s.do(ctx, func(r *recorder) error { // the result shows how far it got
		r.shrink(size, r.limits().Bytes)
		r.shed.Store(true)
		return nil
	})
	return int64(s.evicted.Load() - before)
}

// Unopened is the files of a Store that is not open yet.
type Unopened struct {
	FS  vfs.FS
	Dir string
}

// Bytes returns 0, because the size is not known without reading the disk.
func (Unopened) Bytes() int64 { return 0 }

// Shed is like Store.Shed. It skips what it cannot read or delete, which the Store reports later.
func (u Unopened) Shed(bytes int64) (freed int64) {
	dir := &directory{fs: u.FS, path: u.Dir}
	numbers, _ := dir.list()
	var files []*file
	for _, number := range numbers {
		if f, err := dir.load(number); err == nil {
			files = append(files, f)
		} else if info, err := u.FS.Stat(dir.name(number, logSuffix)); err == nil {
			interrupted := index{Span: Span{UpTo: math.MaxUint64}} // so it is one of the newest
			files = append(files, &file{interrupted, number, info.Size()})
		}
	}
	for _, f := range oldestFirst(files) {
		if freed >= bytes {
			break
		}
		if err := dir.remove(f.number); err == nil {
			freed += f.bytes
		}
	}
	return freed
}

func oldestFirst(files []*file) []*file {
	slices.SortFunc(files, func(a, b *file) int { return cmp.Compare(a.UpTo, b.UpTo) })
	return files
}
