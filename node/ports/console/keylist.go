package console

import (
	"context"
	"sync"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/auth/access"
)

// This file has the page that lists keys.

const (
	keysPerPage = 50
	// pageValueBytes ends a page of large values early, since a scan reads each of them whole.
	pageValueBytes = 8 << 20
	// pageScans ends a page early whose folders keep changing their separator, since each change takes a scan.
	pageScans = 12
)

type keyRow struct {
	entry
	Key, Preview string
	Binary       bool
	Name, URL    string // the name leaves out the folder that the page shows
	Folder       bool
}

type keyList struct {
	freshness
	tree
	Text   string // what the user has typed: a prefix or a pattern
	Prefix string // of all rows
	After  string // the rows come after this key or folder
	Flat   bool   // it lists all keys with the prefix instead of folders

	Searched bool  // Text was taken as a pattern
	Guessed  bool  // the user did not ask for that
	Search   *walk // set if keys were matched one by one, so that the rows lack their values

	Rows  []keyRow
	Total *walk  // the keys with the prefix, if the rows do not tell their number
	next  string // the After of the next page, if there is one
	bytes int    // of the values that were read

	Suggestion   *link // a search that may find what the text has not
	Etcd         etcdKeys
	MayCreate    bool
	Denied       bool
	Readable     []link // the user's prefixes, if the page cannot list this one
	Databases    []link // those with keys
	Trail, Views []link
	Pages        []link
	WatchURL     string
}

func dataPage(r *request) (page, error) {
	if r.URL.RawQuery == "" {
		if db := r.firstReadableDatabase(); db != 0 {
			return page{redirect: db.URL("/ui/data")}, nil
		}
	}
	text := parseKey(r.param("prefix"))
	list := &keyList{tree: treeOf(r, text), Text: text, Prefix: text, After: r.param("after"), Flat: r.param("view") == "flat"}
	var hint sync.WaitGroup
	defer hint.Wait()
	hint.Go(func() { list.Databases = r.databasesWithKeys() })
	hint.Go(func() { list.Etcd = r.etcdKeys() })
	list.MayCreate = r.mayCreate()
	if text == "" {
		list.Readable = r.readablePrefixes(list.tree)
	}
	if len(list.Readable) == 0 {
		list.Err = list.read(r)
	}
	p := page{template: "data", Title: "Data", Data: list}
	// The page stays usable after a refusal, because the user may be allowed to read another prefix.
	if list.Err != nil {
		list.Rows, list.Denied, p.status = nil, kverr.KindOf(list.Err) == kverr.Denied, readStatus(list.Err)
	}
	if list.Denied {
		list.Readable = r.readablePrefixes(list.tree)
	}
	list.addLinks(r)
	return p, nil
}

// readablePrefixes returns nothing if the user may read all keys or none.
func (r *request) readablePrefixes(t tree) (links []link) {
	for _, prefix := range r.opts.Gate.ReadablePrefixes(access.From(r.ctx), database.Number(r.db)) {
		links = append(links, link{Label: formatKey(prefix), URL: t.folderURL(prefix)})
	}
	return links
}

// read takes the text as a pattern if the user says so, or if it looks like one and no key begins with it.
func (l *keyList) read(r *request) error {
	ctx, cancel := context.WithTimeout(r.ctx, readTimeout)
	defer cancel()
	pattern, invalid := parsePattern(l.Text)
	if r.param("search") != "" && l.Text != "" {
		if invalid != nil {
			return invalid
		}
		return l.search(ctx, r, pattern)
	}
	if err := l.list(ctx, r); err != nil {
		return err
	}
	if l.Guessed = len(l.Rows) == 0 && l.After == "" && hasWildcard(l.Text) && invalid == nil; l.Guessed {
		return l.search(ctx, r, pattern)
	}
	return nil
}

// list reads a page of the keys and folders with the prefix.
func (l *keyList) list(ctx context.Context, r *request) error {
	if err := l.scan(ctx, r); err != nil {
		return err
	}
	if l.After == "" && (l.next != "" || l.folders() > 0) {
		l.Total = r.countKeys(ctx, l.Prefix)
	}
	return nil
}

func (l *keyList) scan(ctx context.Context, r *request) error {
	after := l.After
	for range pageScans {
		if stuck, err := l.scanAfter(ctx, r, after); !stuck {
			return err
		}
		after = l.Rows[len(l.Rows)-1].Key
	}
	l.next = after
	return nil
}

// scanAfter adds rows until the page is full or the keys end. A scan skips the folders of only one
// separator, so it stops as stuck if it has entered a folder of the other.
func (l *keyList) scanAfter(ctx context.Context, r *request, after string) (stuck bool, _ error) {
	separator, either := l.Separator, l.Either && !l.Flat
	if folder := topFolderOf(after); either && folder != "" {
		separator = folder[len(folder)-1:]
	} else if l.Flat {
		separator = ""
	}
	for item, err := range r.opts.Executor.List(ctx, l.Prefix, separator, client.Piecewise(), client.AnyType(), client.StartAfter(after), client.Limit(keysPerPage+1)) {
		if err != nil {
			return false, err
		}
		size := len(item.Value)
		if folder := topFolderOf(item.Key); either && folder != "" {
			item = client.Entry{Item: client.Item{Key: folder}, IsPrefix: true}
		}
		if item.Key == after {
			return len(l.Rows) > 0, nil
		}
		if len(l.Rows) == keysPerPage || l.bytes >= pageValueBytes {
			l.next = after
			break
		}
		if err := l.add(r, item); err != nil {
			return false, err
		}
		after = item.Key
		l.bytes += size
	}
	return false, nil
}

func (l *keyList) add(r *request, item client.Entry) error {
	if err := r.chargeText(2*len(item.Key) + previewBytes); err != nil { // the key is also in its link
		return err
	}
	l.Rows = append(l.Rows, l.row(r, item))
	return nil
}

func (l *keyList) row(r *request, item client.Entry) keyRow {
	row := keyRow{Key: item.Key, Name: item.Key, Folder: item.IsPrefix}
	if name := item.Key[len(l.folderOf(l.Prefix)):]; !l.Flat && name != "" {
		row.Name = name
	}
	if row.Folder {
		row.URL = l.folderURL(item.Key)
		return row
	}
	row.URL, row.entry = r.db.KeyURL(item.Key), entry{uint64(len(item.Value)), item.Version, item.Expires, r.remaining(item.Expires), item.Ephemeral, item.Collection}
	row.Preview, row.Binary = preview(item.Value)
	return row
}

func (l *keyList) addLinks(r *request) {
	view := func(name string) string {
		return r.with("view", name, "prefix", formatKey(l.Prefix), "search", "", "after", "")
	}
	l.Views = []link{{"Folders", view(""), !l.Flat}, {"Flat", view("flat"), l.Flat && !l.Searched}}
	if !l.Flat {
		l.Trail = l.trail(l.Prefix)
	}
	if l.Search == nil { // a watch cannot select by a pattern
		l.WatchURL = r.db.watchURL("prefix", l.Prefix)
	}
	l.Suggestion = l.suggestSearch(r)
	if l.After != "" {
		l.Pages = append(l.Pages, link{Label: "First", URL: r.with("after", "")})
	}
	// The next page must not guess again, or it could skip or repeat keys.
	switch {
	case l.next == "":
	case l.Search != nil:
		l.Pages = append(l.Pages, link{Label: "Continue the search", URL: r.with("after", l.next, "search", "1")})
	case l.Searched:
		l.Pages = append(l.Pages, link{Label: "Next", URL: r.with("after", l.next, "search", "1")})
	default:
		l.Pages = append(l.Pages, link{Label: "Next", URL: r.with("after", l.next)})
	}
}

func (l *keyList) folders() (n int) {
	for _, row := range l.Rows {
		if row.Folder {
			n++
		}
	}
	return n
}

// Count describes the rows.
func (l *keyList) Count() string {
	folders := l.folders()
	switch keys := len(l.Rows) - folders; {
	case folders == 0:
		return plural(keys, "key")
	case keys == 0:
		return plural(folders, "folder")
	default:
		return plural(folders, "folder") + " and " + plural(keys, "key")
	}
}
