package nodetest

import (
	"context"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// Bucket is a backup.Storage in memory, whose objects age by the bubble's clock. The zero value is empty.
type Bucket struct{ objects sync.Map }

type object struct {
	data     []byte
	modified time.Time
}

// Put implements backup.Storage.
func (b *Bucket) Put(_ context.Context, name string, data []byte) error {
	b.objects.Store(name, object{slices.Clone(data), time.Now()})
	return nil
}

// PutNew implements backup.ExclusivePutter.
func (b *Bucket) PutNew(_ context.Context, name string, data []byte) error {
	if _, exists := b.objects.LoadOrStore(name, object{slices.Clone(data), time.Now()}); exists {
		return fs.ErrExist
	}
	return nil
}

// Get implements backup.Storage.
func (b *Bucket) Get(_ context.Context, name string) ([]byte, error) {
	if o, found := b.objects.Load(name); found {
		return o.(object).data, nil
	}
	return nil, fs.ErrNotExist
}

// List implements backup.Storage.
func (b *Bucket) List(_ context.Context, prefix string) (found []locations.Object, _ error) {
	for name, o := range b.objects.Range {
		if name, o := name.(string), o.(object); strings.HasPrefix(name, prefix) {
			found = append(found, locations.Object{Name: name, Bytes: int64(len(o.data)), Modified: o.modified})
		}
	}
	return found, nil
}

// Delete implements backup.Storage.
func (b *Bucket) Delete(_ context.Context, name string) error {
	b.objects.Delete(name)
	return nil
}

// Intercepted is a storage that calls Before ahead of each write, Get and listing of the top directory, and
// fails if that does.
type Intercepted struct {
	locations.Storage
	Before func(ctx context.Context, name string, put bool) error
}

// Put implements backup.Storage.
func (s Intercepted) Put(ctx context.Context, name string, data []byte) error {
	if err := s.Before(ctx, name, true); err != nil {
		return err
	}
	return s.Storage.Put(ctx, name, data)
}

// Get implements backup.Storage.
func (s Intercepted) Get(ctx context.Context, name string) ([]byte, error) {
	if err := s.Before(ctx, name, false); err != nil {
		return nil, err
	}
	return s.Storage.Get(ctx, name)
}

// PutNew implements backup.ExclusivePutter.
func (s Intercepted) PutNew(ctx context.Context, name string, data []byte) error {
	if err := s.Before(ctx, name, true); err != nil {
		return err
	}
	return locations.PutNew(ctx, s.Storage, name, data)
}

// NamesAfter implements backup.NameLister.
func (s Intercepted) NamesAfter(ctx context.Context, prefix, after string) ([]string, error) {
	if prefix == "" {
		if err := s.Before(ctx, after, false); err != nil {
			return nil, err
		}
	}
	return locations.NamesAfter(ctx, s.Storage, prefix, after)
}
