package ndjson

import (
	"bytes"
	"encoding/json"
	"fmt"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
)

// ErrLease is the cause of the *LineError for an etcd key that has a lease.
var ErrLease error = textfile.Errorf("--skip-bad skips keys with a lease and lists them",
	"the key has a lease, and an etcd dump does not include the lease's TTL")

const (
	// maxHeld bounds the memory of the records that wait for the first value of a dump.
	maxHeld = 64 << 20
	// heldOverhead is roughly the size of a record without its key.
	heldOverhead = 96
)

// etcdDump is the state of a dump that is being read: {"header":{…},"kvs":[{…},…],"count":N}.
//
// A dump made with --keys-only looks as if all values were empty, and importing it would erase
// the existing ones. Records are therefore held back until the dump has shown a value.
type etcdDump struct {
	open      bool // its list has begun and not ended
	found     int  // elements, including those that were refused
	hasValues bool
	held      []*Record
	heldBytes int
	totals    etcdTotals // as far as they precede the list
}

func isListOfEtcd(text []byte) bool {
	before := bytes.TrimRight(text, "[ \t\r\n")
	before, colon := bytes.CutSuffix(before, []byte(":"))
	return colon && bytes.HasSuffix(bytes.TrimRight(before, " \t\r\n"), []byte(`"kvs"`)) && isEtcdDump(text)
}

// isEtcdDump looks at the beginning of an object. The count comes first if a tool has sorted the fields.
func isEtcdDump(text []byte) bool {
	name := firstName(text)
	return name == "header" || name == "count" && bytes.Contains(text, []byte(`"header"`))
}

// etcdTotals are the fields of a dump that say whether it is complete.
type etcdTotals struct {
	Count int  `json:"count"`
	More  bool `json:"more"`
}

// add takes an element of the list.
func (d *etcdDump) add(line int, text []byte) error {
	d.found++
	m, err := parseMembers(text, etcdNames)
	if err != nil {
		return &LineError{Line: line, Err: err}
	}
	d.hasValues = d.hasValues || m.text["value"] != ""
	record, err := etcdRecord(m)
	if err != nil {
		return &LineError{Line: line, Err: err}
	}
	record.Line = line
	d.held = append(d.held, record)
	if d.heldBytes += len(record.Key) + heldOverhead; !d.hasValues && d.heldBytes > maxHeld {
		return d.keysOnlyError()
	}
	return nil
}

// take returns the next record that may be imported, or nil.
func (d *etcdDump) take() *Record {
	if !d.hasValues || len(d.held) == 0 {
		return nil
	}
	record := d.held[0]
	d.held = d.held[1:]
	return record
}

// end checks the dump against the members that follow its list, given as a JSON object.
func (d *etcdDump) end(line int, text []byte) error {
	tail := d.totals
	switch err := json.Unmarshal(text, &tail); {
	case len(d.held) > 0:
		return d.keysOnlyError()
	case err != nil:
		return &IncompleteError{Line: line, Err: textfile.Errorf(cutFix, "the end of the etcd dump is damaged")}
	case tail.More:
		return &IncompleteError{Line: line, Partial: true, Err: textfile.Errorf("run etcdctl get without --limit; "+partialFix,
			"the etcd dump has only %d of %d keys", d.found, tail.Count)}
	case tail.Count > d.found: // etcd counts the keys before it filters them by revision
		return &IncompleteError{Line: line, Partial: true, Err: textfile.Errorf(
			"create or copy the file again, unless it was made with a filter such as --min-mod-rev; "+partialFix,
			"the etcd dump has %s but should have %d", countOf(d.found, "record"), tail.Count)}
	case tail.Count != d.found:
		return &IncompleteError{Line: line, Err: textfile.Errorf(cutFix, "the etcd dump has %s but should have %d", countOf(d.found, "record"), tail.Count)}
	}
	return nil
}

func (d *etcdDump) keysOnlyError() error {
	return textfile.Errorf("run etcdctl get without --keys-only, or use --allow-empty-values if the values are really empty",
		"the etcd dump has %s and no values, as if it was made with --keys-only", countOf(d.found, "key"))
}

// etcdRecord converts an element. Keys and values are base64, and an empty value is left out.
// Errors name the key, because the whole dump is one line.
func etcdRecord(m members) (*Record, error) {
	key, err := decodeBase64("key", m.text["key"])
	if err != nil {
		return nil, err
	}
	value, err := decodeBase64("value", m.text["value"])
	if lease, is := m.text["lease"]; is && lease != "0" {
		err = ErrLease
	}
	if err != nil {
		return nil, fmt.Errorf("key %q: %w", key, err)
	}
	return newRecord(key, value)
}
