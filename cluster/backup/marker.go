package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// RecheckAfter is how long the frequent segments of a schedule rely on a check of the location.
const RecheckAfter = 30 * time.Second

// MarkDirectory leaves a marker for Follow in a directory, and returns a Storage that is unavailable
// without it. An empty mount point would otherwise pass for a location that has lost its backups.
func MarkDirectory(ctx context.Context, dir locations.Storage) (locations.Storage, error) {
	const marker = "follow-marker"
	_, err := dir.Get(ctx, marker)
	if errors.Is(err, fs.ErrNotExist) {
		err = dir.Put(ctx, marker, []byte("A running kvctl backup follow writes to this directory only while this file exists.\n"))
	}
	if err != nil {
		return nil, fmt.Errorf("mark the location: %w", err)
	}
	return Marked(dir, false, func(ctx context.Context) error {
		_, err := dir.Get(ctx, marker)
		if errors.Is(err, fs.ErrNotExist) { // not wrapped: it would pass for a missing object
			return fmt.Errorf("the location has lost its file %s: mount it again, or restart this command if it was emptied", marker)
		}
		return err
	}), nil
}

// WriterRecheck is how long a writer relies on a look at its marker in a bucket.
const WriterRecheck = time.Second

// Marked returns a location that can be changed only while check finds its marker (BS5).
func Marked(location locations.Storage, bucket bool, check func(context.Context) error) locations.Storage {
	return marked{inner: location, bucket: bucket, check: check, relaxed: locations.SegmentPrefix, recent: RecheckAfter, found: new(atomic.Pointer[time.Time])}
}

// MarkedForWriter is Marked for the marker of one backup (BS11), which all nodes read.
func MarkedForWriter(location locations.Storage, bucket bool, check func(context.Context) error) locations.Storage {
	return marked{inner: location, bucket: bucket, check: check, recent: WriterRecheck, found: new(atomic.Pointer[time.Time])}
}

type marked struct {
	inner   locations.Storage
	bucket  bool
	check   func(context.Context) error
	relaxed string // the prefix of the names for which a recent look suffices
	recent  time.Duration
	found   *atomic.Pointer[time.Time] // when the last successful check began
}

// admit looks for the marker before a change. A bucket cannot be unmounted, and charges for each request, so a
// recent look may suffice there.
func (m marked) admit(ctx context.Context, name string) error {
	if at := m.found.Load(); m.bucket && strings.HasPrefix(name, m.relaxed) && at != nil && time.Since(*at) < m.recent {
		return nil
	}
	began := time.Now()
	if err := m.check(ctx); err != nil {
		m.found.Store(nil)
		return err
	}
	m.found.Store(&began)
	return nil
}

// confirm looks for the marker after an operation on a directory. If its file system was unmounted
// just before, a write has gone to the node's own disk, and all objects have seemed to be missing.
func (m marked) confirm(ctx context.Context) error {
	if m.bucket {
		return nil
	}
	return m.check(ctx)
}

func (m marked) Put(ctx context.Context, name string, data []byte) error {
	if err := m.admit(ctx, name); err != nil {
		return err
	}
	if err := m.inner.Put(ctx, name, data); err != nil {
		return err
	}
	return m.confirm(ctx)
}

func (m marked) Delete(ctx context.Context, name string) error {
	if err := m.admit(ctx, name); err != nil {
		return err
	}
	return m.inner.Delete(ctx, name)
}

func (m marked) Get(ctx context.Context, name string) ([]byte, error) {
	data, err := m.inner.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, cmp.Or(m.confirm(ctx), err)
	}
	return data, err
}

func (m marked) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	objects, err := m.inner.List(ctx, prefix)
	return m.confirmListing(ctx, objects, err)
}

func (m marked) ListPart(ctx context.Context, prefix string, part locations.Part) ([]locations.Object, error) {
	objects, err := locations.ListPart(ctx, m.inner, prefix, part)
	return m.confirmListing(ctx, objects, err)
}

func (m marked) confirmListing(ctx context.Context, objects []locations.Object, err error) ([]locations.Object, error) {
	if err == nil && len(objects) == 0 || errors.Is(err, fs.ErrNotExist) {
		return nil, cmp.Or(m.confirm(ctx), err)
	}
	return objects, err
}

// Unused reports whether a location has neither backups nor recorded changes.
func Unused(ctx context.Context, location locations.Storage) (bool, error) {
	for _, prefix := range []string{locations.ManifestPrefix, locations.SegmentPrefix} {
		if objects, err := ListOwn(ctx, location, prefix); err != nil || len(objects) > 0 {
			return false, err
		}
	}
	return true, nil
}
