package sites

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
	"github.com/ringfort/ringfort/internal/clock"
	"github.com/ringfort/ringfort/internal/kverr"
)

// Mount is one site's access to a location, with the faults of real ones. Only Location is required.
type Mount struct {
	Location locations.Storage
	// Delay is the time of each request.
	Delay time.Duration
	// CacheMissing is how long an object that Get has not found stays missing, as on NFS.
	CacheMissing time.Duration

	Down, ReadOnly, IgnoresConditions atomic.Bool
	// Unmounted makes the location look like an empty directory that cannot be written.
	Unmounted atomic.Bool
	// SegmentsLeft, if it is positive, sets Down after so many more segments are written.
	SegmentsLeft atomic.Int64
	Requests     atomic.Int64
	// SegmentListings counts the requests that list the segments.
	SegmentListings atomic.Int64

	missing sync.Map // when each name was not found
}

func (m *Mount) request(ctx context.Context, writes bool) error {
	m.Requests.Add(1)
	err := clock.Sleep(ctx, m.Delay)
	switch {
	case m.Down.Load():
		return kverr.New(kverr.Unavailable, "the store is down")
	case writes && (m.ReadOnly.Load() || m.Unmounted.Load()):
		return fs.ErrPermission
	}
	return err
}

// Put implements backup.Storage.
func (m *Mount) Put(ctx context.Context, name string, data []byte) error {
	if err := m.request(ctx, true); err != nil {
		return err
	}
	if strings.HasPrefix(name, "changes/") && m.SegmentsLeft.Add(-1) == 0 {
		m.Down.Store(true)
	}
	m.missing.Delete(name)
	return m.Location.Put(ctx, name, data)
}

// Get implements backup.Storage.
func (m *Mount) Get(ctx context.Context, name string) ([]byte, error) {
	if err := m.request(ctx, false); err != nil {
		return nil, err
	}
	if m.Unmounted.Load() {
		return nil, fs.ErrNotExist
	}
	if at, cached := m.missing.Load(name); cached && time.Since(at.(time.Time)) < m.CacheMissing {
		return nil, fs.ErrNotExist
	}
	data, err := m.Location.Get(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		m.missing.Store(name, time.Now())
	}
	return data, err
}

// List implements backup.Storage.
func (m *Mount) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	if prefix == "changes/" {
		m.SegmentListings.Add(1)
	}
	if err := m.request(ctx, false); err != nil || m.Unmounted.Load() {
		return nil, err
	}
	return m.Location.List(ctx, prefix)
}

// Delete implements backup.Storage.
func (m *Mount) Delete(ctx context.Context, name string) error {
	if err := m.request(ctx, true); err != nil {
		return err
	}
	return m.Location.Delete(ctx, name)
}

// PutNew implements backup.ExclusivePutter.
func (m *Mount) PutNew(ctx context.Context, name string, data []byte) error {
	if m.IgnoresConditions.Load() {
		return m.Put(ctx, name, data)
	}
	if err := m.request(ctx, true); err != nil {
		return err
	}
	return locations.PutNew(ctx, m.Location, name, data)
}
