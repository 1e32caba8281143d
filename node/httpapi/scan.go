package httpapi

import (
	"encoding/json"
	"net/http"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/kvjson"
	"github.com/ringfort/ringfort/shardmap"
)

const (
	defaultPageItems = 100
	maxPageItems     = 1000
	// pageBytes is the size of the encoded items at which a page ends. Its last item may exceed it.
	pageBytes = 1 << 20
)

type page struct {
	Items    []json.RawMessage `json:"items"`
	Cursor   string            `json:"cursor,omitempty"`   // absent on the last page
	Position string            `json:"position,omitempty"` // a watch token; only on the first page
	last     string            // the last key, if another page follows
}

type item struct {
	kvjson.Key
	kvjson.Value
	Version uint64    `json:"version"`
	Expires time.Time `json:"expires,omitzero"`
}

type scanRequest struct {
	keys     client.Keys
	cursor   cursor
	limit    int
	keysOnly bool
	consistency
}

func (x *exchange) scan() error {
	request, err := parseScan(x.query)
	if err != nil {
		return err
	}
	p, position, err := x.readPage(request)
	if err == nil && request.level == kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE && !request.cursor.admits(position) {
		// A scan cannot ask for both an age and a version, but a linearizable one satisfies both.
		x.memory.Release()
		request.level = kvv1.ReadLevel_READ_LEVEL_LINEARIZABLE
		p, position, err = x.readPage(request)
	}
	if err != nil {
		return err
	}
	next := cursor{p.last, request.cursor.first}
	if request.cursor.after == "" {
		p.Position = position.String()
		if request.mayBeStale() && x.executor.Map().Level() >= shardmap.CursorLevel {
			next.first = position
		}
	}
	if p.last != "" {
		p.Cursor = next.String()
	}
	seen := request.session
	for _, version := range position.Versions() {
		seen = max(seen, version)
	}
	x.setSession(seen)
	x.respond(http.StatusOK, jsonType, encode(p))
	return nil
}

func parseScan(q query) (r scanRequest, err error) {
	if r.keys, err = q.keys(); err != nil {
		return r, err
	}
	if r.keysOnly, err = q.flag("keys_only"); err != nil {
		return r, err
	}
	if r.consistency, err = q.consistency(); err != nil {
		return r, err
	}
	if r.cursor, err = parseCursor(q["cursor"]); err != nil {
		return r, err
	}
	limit, err := q.integer("limit", defaultPageItems, 1, maxPageItems)
	r.limit = int(limit)
	return r, err
}

func (r scanRequest) mayBeStale() bool {
	return r.level == kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE || r.level == kvv1.ReadLevel_READ_LEVEL_ANY
}

func (r scanRequest) options() []client.ScanOption {
	opts := []client.ScanOption{client.Limit(r.limit + 1)} // one more shows whether a page follows
	if r.keysOnly {
		opts = append(opts, client.KeysOnly())
	}
	// The client library cannot make a token from a version, so a session gets a linearizable scan.
	switch r.level {
	case kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE:
		opts = append(opts, client.BoundedStale(r.maxAge))
	case kvv1.ReadLevel_READ_LEVEL_ANY:
		if r.cursor.first.IsZero() {
			opts = append(opts, client.Any())
		} else {
			opts = append(opts, client.AtLeast(r.cursor.first))
		}
	}
	return opts
}

// readPage collects a whole page before any of it is sent, so that a slow client holds no scan.
func (x *exchange) readPage(r scanRequest) (p page, position client.Token, _ error) {
	var report client.ScanReport
	var size int
	var last string
	p.Items = []json.RawMessage{}
	for found, err := range x.executor.Scan(x.ctx, r.keys.After(r.cursor.after), append(r.options(), client.WithReport(&report))...) {
		if err != nil {
			return p, position, err
		}
		if len(p.Items) < r.limit && size < pageBytes {
			encoded := encodeItem(found, r.keysOnly)
			err := x.memory.Reserve(len(encoded))
			if err == nil {
				p.Items, size, last = append(p.Items, encoded), size+len(encoded), found.Key
				continue
			}
			if len(p.Items) == 0 { // otherwise the page is just shorter
				return p, position, err
			}
		}
		p.last = last
		break
	}
	return p, report.Token(), nil
}

func encodeItem(found client.Item, keyOnly bool) []byte {
	i := item{Key: kvjson.Text.Key(found.Key), Version: found.Version, Expires: found.Expires.UTC()}
	if !keyOnly {
		i.Value = kvjson.Text.Value(found.Value)
	}
	return encode(i)
}
