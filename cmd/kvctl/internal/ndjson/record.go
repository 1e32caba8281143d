package ndjson

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
	"github.com/ringfort/ringfort/internal/database"
	"github.com/ringfort/ringfort/internal/kvjson"
)

// Record is one key with its value.
type Record struct {
	Line  int // in which it begins, counted from 1
	Key   string
	Value []byte
	TTL   time.Duration // what the key is to live; 0: for ever
	Size  int           // of its text, in bytes
	// Page replaces Value in a line of a collection.
	Page *Page

	db   *database.Number // nil unless the line names one; Reader.Next returns stored keys
	done func()           // of its admission by a pacer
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
		record.db = new(database.Number)
		*record.db, err = database.Parse(text)
	}
	if err != nil && from.store != "" {
		return nil, fmt.Errorf("key %q: %w", m.text["key"], err)
	}
	return record, err
}

// ownRecord has exactly the members "key" and "value", or "key_base64" and "value_base64"
// for what is not text, and "ttl_ms". A collection has its elements in place of the value.
func ownRecord(m members) (*Record, error) {
	read := members.record
	if slices.ContainsFunc(m.names, func(name string) bool { return slices.Contains(pageNames, name) }) {
		read = members.page
	}
	record, err := read(m)
	if left, given := m.text["ttl_ms"]; given && err == nil {
		record.TTL, err = lifetime(left)
	}
	return record, err
}

func newRecord(key, value []byte) (*Record, error) {
	if len(key) == 0 {
		return nil, errors.New("the key is empty")
	}
	return &Record{Key: string(key), Value: value}, nil
}

// maxTTL is 100 years, in milliseconds: more is a mistake in the unit.
const maxTTL = 100 * 365 * 24 * 60 * 60 * 1000

// lifetime reads a number of milliseconds; 0 and -1 are what other stores, and
// kvctl ttl -o raw, say of a key without a deadline.
func lifetime(text string) (time.Duration, error) {
	ms, err := strconv.ParseFloat(text, 64) // exact up to 2^53, which is beyond maxTTL
	if err != nil || ms != math.Trunc(ms) || ms < -1 || ms > maxTTL {
		return 0, textfile.Errorf("omit ttl_ms for a key that does not expire",
			"ttl_ms is not a whole number of milliseconds from 1 to 100 years: %s", text)
	}
	return time.Duration(max(ms, 0)) * time.Millisecond, nil
}
