package backupjob

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringfort/ringfort/cluster/backup/locations"
)

// guarded passes each operation on a location through a guard. If the guard returns an error, the
// operation may still be running.
type guarded struct {
	inner locations.Storage
	guard func(ctx context.Context, operation func(context.Context) error) error
}

func (g guarded) Put(ctx context.Context, name string, data []byte) error {
	return g.guard(ctx, func(ctx context.Context) error { return g.inner.Put(ctx, name, data) })
}

func (g guarded) PutNew(ctx context.Context, name string, data []byte) error {
	return g.guard(ctx, func(ctx context.Context) error { return locations.PutNew(ctx, g.inner, name, data) })
}

func (g guarded) Delete(ctx context.Context, name string) error {
	return g.guard(ctx, func(ctx context.Context) error { return g.inner.Delete(ctx, name) })
}

func (g guarded) Get(ctx context.Context, name string) ([]byte, error) {
	return fetch(ctx, g, g.inner.Get, name)
}

func (g guarded) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	return fetch(ctx, g, g.inner.List, prefix)
}

func (g guarded) ListPart(ctx context.Context, prefix string, part locations.Part) ([]locations.Object, error) {
	return fetch(ctx, g, func(ctx context.Context, prefix string) ([]locations.Object, error) {
		return locations.ListPart(ctx, g.inner, prefix, part)
	}, prefix)
}

func (g guarded) NamesAfter(ctx context.Context, prefix, after string) ([]string, error) {
	return fetch(ctx, g, func(ctx context.Context, prefix string) ([]string, error) {
		return locations.NamesAfter(ctx, g.inner, prefix, after)
	}, prefix)
}

func fetch[T any](ctx context.Context, g guarded, read func(context.Context, string) ([]T, error), name string) ([]T, error) {
	var result []T
	err := g.guard(ctx, func(ctx context.Context) (err error) {
		result, err = read(ctx, name)
		return err
	})
	if err != nil {
		return nil, err
	}
	return result, nil
}

type lister interface {
	locations.Storage
	locations.NameLister
	locations.PartLister
	locations.ExclusivePutter
	ListAtMost(ctx context.Context, prefix string, limit int) ([]locations.Object, error)
}

// limited fails a listing that would take too much of the node's memory.
type limited struct {
	lister
	limit int
}

func (l limited) List(ctx context.Context, prefix string) ([]locations.Object, error) {
	objects, err := l.ListAtMost(ctx, prefix, l.limit)
	return objects, l.explain(prefix, err)
}

func (l limited) ListPart(ctx context.Context, prefix string, part locations.Part) ([]locations.Object, error) {
	part.Limit = l.limit
	objects, err := l.lister.ListPart(ctx, prefix, part)
	return objects, l.explain(prefix, err)
}

func (l limited) explain(prefix string, err error) error {
	if errors.Is(err, locations.ErrTooManyObjects) {
		err = fmt.Errorf("%s has %w for this node's memory, which allows %d: choose a new location or run kvctl backup prune, "+
			"and raise --every or lower --keep", prefix, err, l.limit)
	}
	return err
}
