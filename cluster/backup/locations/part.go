package locations

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
)

// Part selects some objects of a directory. The zero value selects all.
type Part struct {
	After string          // only the names that sort after it
	Names map[string]bool // only these, unless it is nil
	Limit int             // more objects are an ErrTooManyObjects, unless it is 0
}

func (p Part) Has(name string) bool { return name > p.After && (p.Names == nil || p.Names[name]) }

// PartLister is a Storage that can list some objects for less than all of them.
type PartLister interface {
	ListPart(ctx context.Context, prefix string, part Part) ([]Object, error)
}

// ListPart is like Storage.List, but returns only some objects.
func ListPart(ctx context.Context, from Storage, prefix string, part Part) ([]Object, error) {
	if lister, capable := from.(PartLister); capable {
		return lister.ListPart(ctx, prefix, part)
	}
	objects, err := from.List(ctx, prefix)
	return slices.DeleteFunc(objects, func(o Object) bool { return !part.Has(o.Name) }), err
}

// ListPart implements PartLister. It examines only the selected files.
func (d Dir) ListPart(ctx context.Context, prefix string, part Part) (found []Object, err error) {
	var names []string
	if part.Names == nil {
		names, err = d.NamesAfter(ctx, prefix, part.After)
	} else {
		_, err = os.Stat(string(d)) // A missing location must not pass for an empty one.
	}
	if err != nil {
		return nil, err
	}
	for name := range part.Names {
		if part.Has(name) {
			names = append(names, name)
		}
	}
	if len(names) > cmp.Or(part.Limit, math.MaxInt) {
		return nil, ErrTooManyObjects
	}
	for _, name := range names {
		switch info, err := os.Lstat(filepath.Join(string(d), filepath.FromSlash(name))); {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		case !info.IsDir():
			found = append(found, objectOnDisk(name, info))
		}
	}
	return found, nil
}

// ListPart implements PartLister. For Names it still lists the directory, because one request returns a
// thousand objects.
func (s *S3) ListPart(ctx context.Context, prefix string, part Part) ([]Object, error) {
	return s.listSorted(ctx, prefix, part, cmp.Or(part.Limit, math.MaxInt))
}
