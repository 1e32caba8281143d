package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"time"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/clienthooks"
	"github.com/ringfort/ringfort/internal/feature"
	"github.com/ringfort/ringfort/internal/kvjson"
)

const (
	defaultPageItems = 100
	maxPageItems     = 1000
	// pageBytes is the size of the encoded items at which a page ends. Its last item may exceed it.
	pageBytes = 1 << 20
)

type page struct {
	Items    []json.RawMessage `json:"items"`
	Prefixes []json.RawMessage `json:"prefixes,omitzero"`  // only with a separator
	Cursor   string            `json:"cursor,omitempty"`   // absent on the last page
	Position string            `json:"position,omitempty"` // a watch token; only on the first page
	last     string            // the last key, if another page follows
}

type item struct {
	kvjson.Key
	kvjson.Value
	Version    uint64    `json:"version"`
	Expires    time.Time `json:"expires,omitzero"`
	Ephemeral  bool      `json:"ephemeral,omitzero"`
	Collection string    `json:"collection,omitempty"` // its type
	Elements   *uint64   `json:"elements,omitempty"`
}

type scanRequest struct {
	keys              client.Keys
	prefix, separator string // of a listing
	reverse           bool
	cursor            cursor
	limit             int
	keysOnly, anyType bool
	consistent        bool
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
	if errors.Is(err, client.ErrChanged) || errors.Is(err, client.ErrCompacted) {
		return fmt.Errorf("%w; to start again over HTTP, discard the earlier pages and repeat the request without the cursor", err)
	}
	if err != nil {
		return err
	}
	next := cursor{p.last, request.cursor.first, request.consistent, x.query.snapshotSum()}
	if request.cursor.after == "" {
		p.Position = clienthooks.PlainPosition(position)
		if request.consistent || request.mayBeStale() && feature.ScanCursors.EnabledAt(x.executor.Map().Level()) {
			next.first = position
		}
	}
	if p.last != "" {
		p.Cursor = next.String()
	}
	x.setScanSession(request.consistency, position)
	x.respond(http.StatusOK, jsonType, encode(p))
	return nil
}

func (x *exchange) setScanSession(c consistency, position client.Token) {
	seen := c.session
	for _, version := range position.Versions() {
		seen = max(seen, version)
	}
	x.setSession(seen)
}

func parseScan(q query) (r scanRequest, err error) {
	if r.keys, err = q.keys(); err != nil {
		return r, err
	}
	if r.prefix, r.separator = q["prefix"], q["separator"]; r.separator != "" && (q.has("from") || q.has("to")) {
		return r, invalid.errorf("separator cannot be combined with from or to; select keys with prefix")
	}
	if r.reverse, err = q.flag("reverse"); err != nil {
		return r, err
	}
	if r.keysOnly, err = q.flag("keys_only"); err != nil {
		return r, err
	}
	if r.anyType, err = q.flag("any_type"); err != nil {
		return r, err
	}
	if r.consistency, err = q.consistency(); err != nil {
		return r, err
	}
	if r.cursor, err = parseCursor(q["cursor"]); err != nil {
		return r, err
	}
	if err := q.checkCursorSnapshot(r.cursor); err != nil {
		return r, err
	}
	if r.consistent, err = q.consistent(r.level, r.cursor); err != nil {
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
	// One more than the limit shows whether a page follows.
	opts := append(r.scanOptions(r.cursor.first), client.Limit(r.limit+1), client.StartAfter(r.cursor.after))
	if r.keysOnly {
		opts = append(opts, client.KeysOnly())
	}
	if r.anyType {
		opts = append(opts, client.AnyType())
	}
	if r.reverse {
		opts = append(opts, client.Reverse())
	}
	return opts
}

// scanOptions returns the level of a scan that must not be older than first, which may be zero. The client
// library cannot make a token from a version, so a session gets a linearizable scan.
func (c consistency) scanOptions(first client.Token) []client.ScanOption {
	switch {
	case c.level == kvv1.ReadLevel_READ_LEVEL_BOUNDED_STALE:
		return []client.ScanOption{client.BoundedStale(c.maxAge)}
	case c.level != kvv1.ReadLevel_READ_LEVEL_ANY:
		return nil
	case first.IsZero():
		return []client.ScanOption{client.Any()}
	}
	return []client.ScanOption{client.AtLeast(first)}
}

// entries runs a listing, or a scan whose items it presents as entries.
func (x *exchange) entries(r scanRequest, report *client.ScanReport) iter.Seq2[client.Entry, error] {
	opts := append(r.options(), client.WithReport(report))
	if r.consistent {
		opts = append(opts, client.At(r.cursor.first))
	}
	if r.separator != "" {
		return x.rangeReader().List(x.ctx, r.prefix, r.separator, opts...)
	}
	return func(yield func(client.Entry, error) bool) {
		for item, err := range x.rangeReader().Scan(x.ctx, r.keys, opts...) {
			if !yield(client.Entry{Item: item}, err) {
				return
			}
		}
	}
}

// readPage collects a whole page before any of it is sent, so that a slow client holds no scan.
func (x *exchange) readPage(r scanRequest) (p page, position client.Token, _ error) {
	var report client.ScanReport
	defer x.chargeHistory(&report)
	var count, size int
	var last string
	if p.Items = []json.RawMessage{}; r.separator != "" {
		p.Prefixes = []json.RawMessage{}
	}
	for found, err := range x.entries(r, &report) {
		if err != nil {
			return p, position, err
		}
		if count < r.limit && size < pageBytes {
			list, encoded := &p.Items, encodeEntry(found, r.keysOnly)
			if found.IsPrefix {
				list = &p.Prefixes
			}
			err := x.memory.Reserve(len(encoded))
			if err == nil {
				*list, count, size, last = append(*list, encoded), count+1, size+len(encoded), found.Key
				continue
			}
			if count == 0 { // otherwise the page is just shorter
				return p, position, err
			}
		}
		p.last = last
		break
	}
	return p, report.Token(), nil
}

func encodeEntry(found client.Entry, keyOnly bool) []byte {
	key := kvjson.Text.Key(found.Key)
	if found.IsPrefix {
		return encode(key)
	}
	i := item{Key: key, Version: found.Version, Expires: found.Expires.UTC(), Ephemeral: found.Ephemeral}
	if c := found.Collection; c != nil {
		i.Collection, i.Elements = c.Type, &c.Elements
	} else if !keyOnly {
		i.Value = kvjson.Text.Value(found.Value)
	}
	return encode(i)
}
