package ndjson

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
	"github.com/ringfort/ringfort/internal/collection"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/text/kvjson"
)

// Record is one key with its value.
type Record struct {
	Line  int // in which it begins, counted from 1
	Key   string
	Value []byte
	TTL   time.Duration // what the key is to live; 0: for ever
	Size  int           // of its text, in bytes
	// Expires, unless it is zero, takes precedence over TTL, which is then what was left at the export.
	Expires time.Time
	// Page replaces Value in a line of a collection.
	Page *Page

	db        *database.Number // nil unless the line names one; Reader.Next returns stored keys
	namespace string           // partition and namespace of a Consul entry
	exported  bool             // the record is between the first and the last line of an export
	done      func()           // of its admission by a pacer
}

// bytes is the size of the key and its data.
func (r *Record) bytes() int {
	size := len(r.Key) + len(r.Value)
	if r.Page != nil {
		for _, e := range r.Page.Elements {
			size += len(e.Name) + len(e.Value)
		}
	}
	return size
}

// isCopy reports whether the record is known to be a copy of the past. Nobody writes a namespace by hand.
func (r *Record) isCopy() bool {
	return r.exported || r.Page != nil && r.Page.Type == collection.Namespace
}

func (r *Record) setDatabase(text string) error {
	if r.Page != nil && r.Page.Type == collection.Namespace && text == database.Namespaces.String() {
		r.db = new(database.Namespaces)
		return nil
	}
	db, err := database.Parse(strings.TrimSuffix(text, ".0")) // as pandas writes a column with empty cells
	r.db = &db
	return err
}

// LineError says which line cannot be used, and why.
type LineError struct {
	Line int
	Err  error
}

func (e *LineError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the cause.
func (e *LineError) Unwrap() error { return e.Err }

// CheckText refuses what encoding/json would replace by U+FFFD without a word (I3).
func CheckText(text []byte) error {
	if err := textfile.Check(text); err != nil {
		return err
	}
	return kvjson.CheckText(text)
}

// parseRecord takes an object of kvctl export, or of a store that is known.
func parseRecord(text []byte) (*Record, error) {
	if record := parsePlain(text); record != nil {
		return record, nil
	}
	return parseObject(text)
}

func parseObject(text []byte) (*Record, error) {
	m, err := parseMembers(text, recordNames)
	if err != nil {
		return nil, err
	}
	from := sourceOf(m)
	for _, name := range m.names {
		switch {
		case slices.Contains(from.names, name):
		case from.store == "":
			return nil, unknownName(name, m)
		default:
			return nil, fmt.Errorf("not a record: %q marks a %s record, which cannot have the field %q", from.mark, from.store, name)
		}
	}
	record, err := from.read(m)
	if text, given := m.text["db"]; given && err == nil {
		err = record.setDatabase(text)
	}
	if err != nil && from.store != "" {
		return nil, fmt.Errorf("key %q: %w", m.text["key"], err)
	}
	return record, err
}

// ownRecord has exactly the members "key" and "value", or "key_base64" and "value_base64"
// for what is not text, and "ttl_ms" and "expires". A collection has its elements in place of the value.
func ownRecord(m members) (*Record, error) {
	read := members.record
	if slices.ContainsFunc(m.names, func(name string) bool { return slices.Contains(pageNames, name) }) {
		read = members.page
	}
	record, err := read(m)
	if left, given := m.text["ttl_ms"]; given && err == nil {
		record.TTL, err = lifetime(left)
	}
	if instant := m.text["expires"]; instant != "" && err == nil {
		record.Expires, err = expirationTime(instant)
	}
	return record, err
}

func newRecord(key, value []byte) (*Record, error) {
	if len(key) == 0 {
		return nil, errors.New("the key is empty")
	}
	return &Record{Key: string(key), Value: value}, nil
}
