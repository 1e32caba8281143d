package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/text/kvjson"
	"github.com/ringfort/ringfort/node/ports/rangeread"
)

const defaultPageItems = 100

type page struct {
	Items    []json.RawMessage `json:"items"`
	Prefixes []json.RawMessage `json:"prefixes,omitzero"`  // only with a separator
	Cursor   string            `json:"cursor,omitempty"`   // absent on the last page
	Position string            `json:"position,omitempty"` // a watch token; only on the first page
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

// encodedEntry is an item or a prefix of a page.
type encodedEntry struct {
	json     json.RawMessage
	isPrefix bool
}

func (x *exchange) scan() error {
	request, level, err := parseScan(x.query)
	if err != nil {
		return err
	}
	format := rangeread.Format[encodedEntry]{Encode: func(found client.Entry) (encodedEntry, int) {
		encoded := encodeEntry(found, request.KeysOnly)
		return encodedEntry{encoded, found.IsPrefix}, len(encoded)
	}}
	read, err := rangeread.ReadPage(x.ctx, x.executor, request, format, x.memory)
	if errors.Is(err, client.ErrChanged) || errors.Is(err, client.ErrCompacted) {
		return fmt.Errorf("%w; to start again over HTTP, discard the earlier pages and repeat the request without the cursor", err)
	}
	if err != nil {
		return err
	}
	p := page{Items: []json.RawMessage{}, Cursor: read.Next.String(), Position: read.Start}
	if request.Separator != "" {
		p.Prefixes = []json.RawMessage{}
	}
	for _, entry := range read.Items {
		if entry.isPrefix {
			p.Prefixes = append(p.Prefixes, entry.json)
		} else {
			p.Items = append(p.Items, entry.json)
		}
	}
	x.setScanSession(level, read.Position)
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

func parseScan(q query) (r rangeread.Scan, c consistency, err error) {
	if r.Keys, err = q.keys(); err != nil {
		return r, c, err
	}
	if r.Prefix, r.Separator = q["prefix"], q["separator"]; r.Separator != "" && (q.has("from") || q.has("to")) {
		return r, c, invalid.errorf("separator cannot be combined with from or to; select keys with prefix")
	}
	if r.Reverse, err = q.flag("reverse"); err != nil {
		return r, c, err
	}
	if r.KeysOnly, err = q.flag("keys_only"); err != nil {
		return r, c, err
	}
	if r.AnyType, err = q.flag("any_type"); err != nil {
		return r, c, err
	}
	if c, err = q.consistency(); err != nil {
		return r, c, err
	}
	if r.Cursor, err = rangeread.ParseCursor(q["cursor"]); err != nil {
		return r, c, err
	}
	if r.Consistent, err = q.consistent(c.level, r.Cursor); err != nil {
		return r, c, err
	}
	limit, err := q.integer("limit", defaultPageItems, 1, rangeread.MaxPageItems)
	r.Limit, r.Snapshot, r.Consistency = int(limit), q["snapshot"], c.ofRange()
	return r, c, err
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
