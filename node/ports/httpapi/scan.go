package httpapi

import (
	"bytes"
	"net/http"
	"time"

	"github.com/ringfort/ringfort/client"
	"github.com/ringfort/ringfort/internal/text/kvjson"
	"github.com/ringfort/ringfort/node/ports/rangeread"
)

const defaultPageItems = 100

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
	json     []byte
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
	if err != nil {
		return err
	}
	x.setScanSession(level, read.Position)
	x.respond(http.StatusOK, jsonType, encodePage(read, request.Separator != ""))
	return nil
}

// encodePage only joins the entries. Package json would parse each again, and copy the page as it grows.
func encodePage(p rangeread.Page[encodedEntry], hasSeparator bool) []byte {
	const names = 64
	cursor := p.Next.String()
	body := make([]byte, 0, p.Bytes+len(cursor)+len(p.Start)+names)
	body = appendEntries(append(body, `{"items":`...), p.Items, false)
	if hasSeparator {
		body = appendEntries(append(body, `,"prefixes":`...), p.Items, true)
	}
	if cursor != "" { // the last page has none
		body = appendLine(append(body, `,"cursor":`...), encode(cursor))
	}
	if p.Start != "" { // only the first page has it
		body = appendLine(append(body, `,"position":`...), encode(p.Start))
	}
	return append(body, "}\n"...)
}

// appendEntries appends an array of either the items or the prefixes.
func appendEntries(body []byte, entries []encodedEntry, prefixes bool) []byte {
	body = append(body, '[')
	for _, entry := range entries {
		if entry.isPrefix == prefixes {
			body = append(appendLine(body, entry.json), ',')
		}
	}
	return append(bytes.TrimSuffix(body, []byte(",")), ']')
}

// appendLine appends a result of encode without its newline.
func appendLine(body, line []byte) []byte { return append(body, line[:len(line)-1]...) }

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
	if r.Consistency, err = q.rangeConsistency(c); err != nil {
		return r, c, err
	}
	limit, err := q.integer("limit", defaultPageItems, 1, rangeread.MaxPageItems)
	r.Limit, r.Snapshot = int(limit), q["snapshot"]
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
