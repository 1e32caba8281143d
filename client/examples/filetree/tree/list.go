package tree

import (
	"context"
	"io/fs"
	"strings"

	"github.com/ringfort/ringfort/client"
)

// Entry is a file with its data, or a directory, whose name ends with a slash.
type Entry struct {
	Name string
	Data []byte
}

// Cursor says where a listing continues. The cluster keeps no state for it, so a service can
// encode it as JSON and hand it to its caller.
type Cursor struct {
	After string       // the last name returned
	At    client.Token // the moment of the first page
}

// List returns up to limit entries of a directory, ordered by name. The cursor is nil before the
// first page and after the last one.
//
// All pages show the directory at one moment. If that is no longer possible, List fails with
// [client.ErrChanged] or [client.ErrCompacted], and the caller must start again at the first page.
func (t *Tree) List(ctx context.Context, dir string, limit int, from *Cursor) (page []Entry, next *Cursor, err error) {
	if !valid(dir) || !isDir(dir) || limit < 1 {
		return nil, nil, fs.ErrInvalid
	}
	var report client.ScanReport
	key := t.prefix + dir
	// The first page also reads the directory's own key, which shows that it exists.
	opts := []client.ScanOption{client.Limit(1 + limit)}
	if from != nil {
		opts = []client.ScanOption{client.At(from.At), client.StartAfter(key + from.After), client.Limit(limit)}
	}
	exists := from != nil
	for e, err := range t.client.List(ctx, key, "/", append(opts, client.WithReport(&report))...) {
		switch {
		case err != nil:
			return nil, nil, err
		case e.Key == key:
			exists = true
		default:
			page = append(page, Entry{strings.TrimPrefix(e.Key, key), e.Value})
		}
	}
	if !exists {
		return nil, nil, fs.ErrNotExist
	}
	if len(page) == limit {
		next = &Cursor{After: page[limit-1].Name, At: report.Token()}
	}
	return page, next, nil
}
