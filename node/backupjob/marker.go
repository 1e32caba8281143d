package backupjob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"

	"github.com/ringfort/ringfort/cluster/backup"
)

var errNoMarker = errors.New("the location is not shared by all nodes, or was emptied")

func checkMarker(ctx context.Context, in backup.Storage, marker string) error {
	_, err := in.Get(ctx, marker)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: its marker %s is missing; "+
			"mount the same file system on every node, or use one S3 bucket", errNoMarker, marker)
	}
	return err
}

// marked is a location that can be changed only while it has the schedule's marker (BS5).
type marked struct {
	inner  backup.Storage
	marker string
	bucket bool
}

// confirm looks for the marker after an operation on a directory. If its file system was unmounted
// just before, a write has gone to the node's own disk, and all objects have seemed to be missing.
func (m marked) confirm(ctx context.Context) error {
	if m.bucket {
		return nil
	}
	return checkMarker(ctx, m.inner, m.marker)
}

func (m marked) Put(ctx context.Context, name string, data []byte) error {
	if err := checkMarker(ctx, m.inner, m.marker); err != nil {
		return err
	}
	if err := m.inner.Put(ctx, name, data); err != nil {
		return err
	}
	return m.confirm(ctx)
}

func (m marked) Delete(ctx context.Context, name string) error {
	if err := checkMarker(ctx, m.inner, m.marker); err != nil {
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

func (m marked) List(ctx context.Context, prefix string) ([]backup.Object, error) {
	objects, err := m.inner.List(ctx, prefix)
	if err == nil && len(objects) == 0 || errors.Is(err, fs.ErrNotExist) {
		return nil, cmp.Or(m.confirm(ctx), err)
	}
	return objects, err
}
