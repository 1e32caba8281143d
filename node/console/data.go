package console

import (
	"context"
	"net/http"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/api/wire"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/node/access"
	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/shardmap"
)

// This file has the pages that read keys.

const (
	keysPerPage = 50
	// pageValueBytes ends a page of large values early, since a scan reads each of them whole.
	pageValueBytes = 8 << 20
	// readTimeout lets a page say that a shard is unavailable before the script gives up on the node.
	readTimeout = 3 * time.Second
)

// entry describes a key that exists.
type entry struct {
	Size, Version uint64
	Expires       time.Time // zero without a TTL
	TTL           time.Duration
	Ephemeral     bool
	Collection    *client.Collection // nil for a string
}

type keyRow struct {
	entry
	Key, Preview string
	Binary       bool
	Name, URL    string // the name leaves out the folder that the page shows
	Folder       bool
}

type keyList struct {
	freshness
	Prefix       string
	Flat         bool // it lists all keys with the prefix instead of folders
	Trail, Views []link
	Denied       bool
	Readable     []link // the user's prefixes, if the page cannot list this one
	Rows         []keyRow
	Pages        []link
	WatchURL     string
}

func dataPage(r *request) (page, error) {
	list := &keyList{Prefix: parseKey(r.param("prefix")), Flat: r.param("view") == "flat"}
	list.Views = []link{{"Folders", r.with("view", "", "after", ""), !list.Flat}, {"Flat", r.with("view", "flat", "after", ""), list.Flat}}
	if !list.Flat {
		list.Trail = r.db.trail(list.Prefix)
	}
	list.WatchURL = r.db.watchURL("prefix", list.Prefix)
	if r.param("after") != "" {
		list.Pages = append(list.Pages, link{Label: "First", URL: r.with("after", "")})
	}
	p := page{template: "data", Title: "Data", Data: list}
	if list.Prefix == "" {
		if list.Readable = r.readablePrefixes(); len(list.Readable) > 0 {
			return p, nil
		}
	}
	// The page stays usable after a refusal, because the user may be allowed to read another prefix.
	if list.Err = list.scan(r); list.Err != nil {
		list.Rows, list.Denied, p.status = nil, kverr.KindOf(list.Err) == kverr.Denied, readStatus(list.Err)
	}
	if list.Denied {
		list.Readable = r.readablePrefixes()
	}
	return p, nil
}

// readablePrefixes returns nothing if the user may read all keys or none.
func (r *request) readablePrefixes() (links []link) {
	for _, prefix := range r.opts.Gate.ReadablePrefixes(access.From(r.ctx), database.Number(r.db)) {
		links = append(links, link{Label: formatKey(prefix), URL: r.db.folderURL(prefix)})
	}
	return links
}

// Count describes the rows. It covers only this page, because a total would have to visit every key.
func (l *keyList) Count() string {
	folders := 0
	for _, row := range l.Rows {
		if row.Folder {
			folders++
		}
	}
	switch keys := len(l.Rows) - folders; {
	case folders == 0:
		return plural(keys, "key")
	case keys == 0:
		return plural(folders, "folder")
	default:
		return plural(folders, "folder") + " and " + plural(keys, "key")
	}
}

func (l *keyList) scan(r *request) error {
	ctx, cancel := context.WithTimeout(r.ctx, readTimeout)
	defer cancel()
	read, separator := 0, folderSeparator
	if l.Flat {
		separator = ""
	}
	for item, err := range r.opts.Executor.List(ctx, l.Prefix, separator, client.AnyType(), client.StartAfter(r.param("after")), client.Limit(keysPerPage+1)) {
		if err != nil {
			return err
		}
		if len(l.Rows) == keysPerPage || read >= pageValueBytes {
			l.Pages = append(l.Pages, link{Label: "Next", URL: r.with("after", l.Rows[len(l.Rows)-1].Key)})
			break
		}
		if err := r.chargeText(2*len(item.Key) + previewBytes); err != nil { // the key is also in its link
			return err
		}
		l.Rows, read = append(l.Rows, l.row(r, item)), read+len(item.Value)
	}
	return nil
}

func (l *keyList) row(r *request, item client.Entry) keyRow {
	row := keyRow{Key: item.Key, Name: item.Key, Folder: item.IsPrefix}
	if name := item.Key[len(folderOf(l.Prefix)):]; !l.Flat && name != "" {
		row.Name = name
	}
	if row.Folder {
		row.URL = r.db.folderURL(item.Key)
		return row
	}
	row.URL, row.entry = r.db.KeyURL(item.Key), entry{uint64(len(item.Value)), item.Version, item.Expires, r.remaining(item.Expires), item.Ephemeral, item.Collection}
	row.Preview, row.Binary = preview(item.Value)
	return row
}

// readStatus returns the status of a page whose read has failed. An outage is not the page's failure (UI4).
func readStatus(err error) int {
	if status := errorPage(err, true).status; status != http.StatusServiceUnavailable {
		return status
	}
	return http.StatusOK
}

// storedKey is the result of reading a key.
type storedKey struct {
	freshness
	entry
	Key      string
	Found    bool
	Slot     shardmap.Slot
	Shard    shardmap.ShardID // 0 while the node has no shard map
	WatchURL string
	value    []byte

	// These are set by render.
	Format  format
	Formats []link
	Text    string
	Shown   uint64 // the bytes of the value that Text covers
}

// readKey returns an error if the request is at fault, and otherwise records it in the result (UI4).
func (r *request) readKey(key string) (*storedKey, error) {
	ctx, cancel := context.WithTimeout(r.ctx, readTimeout)
	defer cancel()
	op := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_GET, Key: []byte(key), Level: kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE, AnyType: true}
	k := &storedKey{Key: key, Slot: shardmap.SlotOf(op.Key), Shard: executor.ShardOf(r.opts.Executor.Map(), op), WatchURL: r.db.watchURL("key", key)}
	a := r.opts.Executor.DoOne(ctx, op, executor.Mode{Memory: r.memory})
	if k.Err = wire.ErrorFromProto(a.Error); k.Err != nil && readStatus(k.Err) != http.StatusOK {
		return nil, k.Err
	}
	k.Found, k.value, k.Size, k.Version = a.Found, a.Value, uint64(len(a.Value)), a.Version
	k.Ephemeral = a.Ephemeral
	if c := a.Collection; c != nil {
		k.value, k.Size, k.Collection = nil, 0, &client.Collection{Type: wire.CollectionName(c.Type), Elements: c.Elements}
	}
	if a.ExpiresUs != 0 {
		k.Expires = instant(a.ExpiresUs)
		k.TTL = r.remaining(k.Expires)
	}
	return k, nil
}

// remaining returns the TTL of a key, or 0 if it has no expiration time.
func (r *request) remaining(expires time.Time) time.Duration {
	if expires.IsZero() {
		return 0
	}
	return expires.Sub(r.opts.ShardTime())
}

// render prepares the value for the page.
func (k *storedKey) render(r *request) error {
	k.Format, k.Formats = chooseFormat(r, viewFormats(k.value))
	text, shown := k.Format.show(k.value)
	k.Text, k.Shown = text, uint64(shown)
	return r.chargeText(len(text))
}

// Editable reports whether the value is a string that is small enough for the editor.
func (k *storedKey) Editable() bool { return k.Collection == nil && k.Size <= maxEditBytes }

type keyDetails struct {
	*storedKey
	Saved, Deleted bool         // by the form that led here
	Elements       *elementPage // nil for a string
}

func keyPage(r *request) (page, error) {
	k, err := r.readKey(r.param("key"))
	if err != nil {
		return page{}, err
	}
	details := keyDetails{k, r.param("saved") != "", r.param("deleted") != "", nil}
	if k.Collection != nil {
		if details.Elements, k.Err = r.readElements(k.Key); k.Err != nil && readStatus(k.Err) != http.StatusOK {
			return page{}, k.Err
		}
	}
	p := page{template: "key", Title: "Key " + formatKey(k.Key), Data: details}
	if k.Err == nil && !k.Found && !details.Deleted {
		p.status = http.StatusNotFound
	}
	return p, k.render(r)
}
