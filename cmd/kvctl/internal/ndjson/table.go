package ndjson

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
)

// table reads records from the rows of a table, below its header.
type table struct {
	rows
	notice func(string)
	header []cell
	names  []string // of the columns; "" for what is not taken
	// padded says that the header has a space behind each separator, as people type
	// it: then the one before a cell is none of its text.
	padded bool
}

func newTable(from rows, header []cell, notice func(string)) *table {
	t := &table{rows: from, notice: notice, header: header, padded: len(header) > 1}
	for i, c := range header {
		name := columnName(c.text)
		if !slices.Contains(names, name) {
			if name != "" {
				notice(fmt.Sprintf("ignoring the column %q: supported columns are %s", strings.TrimSpace(c.text), strings.Join(names, ", ")))
			}
			name = ""
		}
		t.names = append(t.names, name)
		t.padded = t.padded && (i == 0 || strings.HasPrefix(c.text, " "))
	}
	return t
}

func (t *table) next() (*Record, error) {
	for {
		line := t.line
		cells, err := t.row()
		if _, is := err.(*textfile.Error); is {
			err = &LineError{Line: line, Err: err}
		}
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(cells, cell.hasText) {
			continue // spreadsheets leave such rows
		}
		if t.escapes == "" {
			if err := checkUnescaped(cells, t.separator); err != nil {
				// Not a *LineError: the answer applies to all rows.
				return nil, fmt.Errorf("line %d: %w", line, err)
			}
		}
		record, err := t.record(cells)
		if err != nil {
			return nil, &LineError{Line: line, Err: err}
		}
		if t.unended {
			t.notice(fmt.Sprintf("the last line (%d) does not end with a newline: if the file was truncated, this record may be incomplete", line))
		}
		record.Line = line
		return record, nil
	}
}

func (t *table) record(cells []cell) (*Record, error) {
	if slices.EqualFunc(cells, t.header, func(a, b cell) bool { return strings.TrimPrefix(a.text, mark) == b.text }) {
		return nil, errors.New("the header is repeated, as if several files were concatenated")
	}
	if t.unended && len(cells) < len(t.names) {
		return nil, textfile.Errorf("create or copy the file again; if it is complete, end its last line with a newline",
			"the file ends after %d of the row's %d cells, as if it was truncated", len(cells), len(t.names))
	}
	found := members{text: map[string]string{}}
	for i, c := range cells {
		if err := textfile.Check([]byte(c.text)); err != nil {
			return nil, err
		}
		if i >= len(t.names) {
			if strings.TrimSpace(c.text) != "" {
				return nil, textfile.Errorf("put quotes around cells that contain the separator",
					"the row has %d cells, but the header has %d", len(cells), len(t.names))
			}
			continue
		}
		if t.padded && i > 0 && !c.quoted {
			c.text = strings.TrimPrefix(c.text, " ")
		}
		if err := t.take(found, t.names[i], c); err != nil {
			return nil, err
		}
	}
	found.dropEmpty("key")
	found.dropEmpty("value")
	if _, is := found.text["value"]; !is && found.text["value_base64"] == "" && len(cells) < len(t.names) {
		return nil, fmt.Errorf("the row has %d cells, but the header has %d", len(cells), len(t.names))
	}
	if err := t.checkPresent(found, cells); err != nil {
		return nil, err
	}
	record, err := found.record()
	if left := strings.TrimSpace(found.text["ttl_ms"]); left != "" && err == nil {
		if left, err = wholeNumber(left); err == nil {
			record.TTL, err = lifetime(left)
		}
	}
	if instant := strings.TrimSpace(found.text["expires"]); instant != "" && err == nil {
		record.Expires, err = expirationTime(instant)
	}
	if db := strings.TrimSpace(found.text["db"]); db != "" && err == nil {
		err = record.setDatabase(db)
	}
	return record, err
}

// take adds a cell to the members of its row, unless its column is ignored or it is NULL.
func (t *table) take(found members, name string, c cell) (err error) {
	if name == "" || t.escapes == PostgresEscapes && c.text == postgresNull {
		return nil
	}
	if t.escapes == PostgresEscapes {
		c.text, err = unescape(c.text)
	}
	if err == nil && t.escapes != NoEscapes && (name == "key" || name == "value") {
		err = checkNotBytea(name, c.text)
	}
	found.text[name] = c.text
	return err
}

// totalsLabel and totalsValue match the row that a spreadsheet adds below a table.
var (
	totalsLabel = regexp.MustCompile(`^(Totals?|TOTALS?|Grand Total|Sum):?$`)
	totalsValue = regexp.MustCompile(`^[-0-9., ]*$`)
)

// checkPresent refuses a row that has all its cells, but does not stand for a key with a value.
func (t *table) checkPresent(found members, cells []cell) error {
	value, hasValue := found.text["value"]
	if _, hasBytes := found.text["value_base64"]; !hasValue && !hasBytes {
		return textfile.Errorf("select coalesce(value, '') to store empty values, or leave these rows out", `"value" is NULL`)
	}
	key := found.text["key"]
	if t.escapes != PostgresEscapes && totalsLabel.MatchString(key) && totalsValue.MatchString(value) && slices.Contains(cells, cell{text: key}) {
		return textfile.Errorf("remove the row, or put its key in quotes to import it", "the row %q looks like the totals of a spreadsheet", key)
	}
	return nil
}

// dropEmpty leaves one of two columns for the same bytes, if the other's cell is empty.
func (m members) dropEmpty(name string) {
	plain, hasPlain := m.text[name]
	encoded, hasEncoded := m.text[name+"_base64"]
	switch {
	case !hasPlain || !hasEncoded:
	case encoded == "":
		delete(m.text, name+"_base64")
	case plain == "":
		delete(m.text, name)
	}
}

var (
	plainNumber = regexp.MustCompile(`^(-?[0-9]+)(\.0{1,2})?$`) // 12.0 is pandas'; 1.000 may be a thousand
	exponential = regexp.MustCompile(`^([0-9])\.([0-9]+)[Ee]\+?([0-9]{1,2})$`)
)

// wholeNumber reads a number as spreadsheets write it. One that may have lost digits or
// may have a point between thousands is refused.
func wholeNumber(text string) (string, error) {
	if m := plainNumber.FindStringSubmatch(text); m != nil {
		return m[1], nil
	}
	if m := exponential.FindStringSubmatch(text); m != nil {
		zeros, err := strconv.Atoi(m[3])
		if more := len(m[2]) - zeros; err == nil && more >= 0 && strings.Trim(m[2][zeros:], "0") == "" {
			return m[1] + m[2][:zeros], nil
		}
	}
	return "", textfile.Errorf("use digits only, or leave the cell empty for a key that does not expire", "ttl_ms is not a plain integer: %q", text)
}
