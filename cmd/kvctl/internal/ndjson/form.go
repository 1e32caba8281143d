package ndjson

import (
	"bufio"
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
)

// maxAbove is how many lines may stand above the header of a table.
const maxAbove = 20

// separators of a table's columns.
const separators = ",;\t"

// formOf looks at the first lines. What begins with a brace or a bracket is JSON, and a
// table has a row that names the columns. It reads what stands above that row, which is
// blank or a title.
func formOf(in *input, escapes Escapes, notice func(string)) (interface{ next() (*Record, error) }, error) {
	at := 0
	for above := range maxAbove {
		line, err := in.ahead(at)
		if err != nil {
			return nil, err
		}
		if text := bytes.TrimSpace(line); len(text) > 0 && (text[0] == '{' || text[0] == '[') {
			break // also behind lines that are none of either
		}
		if len(line) == 0 {
			break
		}
		header, separator, err := headerOf(line)
		if err != nil {
			// Not a *LineError: without its header no row can be read.
			return nil, fmt.Errorf("line %d: %w", in.line+above, err)
		}
		if header == nil && !isTitle(line) {
			break
		}
		at += len(line)
		if header != nil {
			if err := in.checkEncoding(in.buffered()[:at]); err != nil { // a damaged name would lose its column
				return nil, fmt.Errorf("in or above the header on line %d: %w", in.line+above, err)
			}
			if err := checkExpirationColumns(header); err != nil {
				return nil, fmt.Errorf("line %d: %w", in.line+above, err)
			}
			for in.size < at {
				if _, err := in.next(); err != nil {
					return nil, err
				}
			}
			return newTable(rows{input: in, separator: separator, escapes: escapes}, header, notice), nil
		}
	}
	if escapes == PostgresEscapes {
		return nil, textfile.Errorf("add the option HEADER to COPY, and name the columns key and value",
			"--escapes postgres needs a table with a header")
	}
	return &objects{input: in}, nil
}

// isTitle: a line above the header has one cell at most. More would be rows of data that
// nobody may pass over.
func isTitle(line []byte) bool {
	for _, separator := range []byte(separators) {
		filled := 0
		for _, c := range cellsOf(line, separator) {
			if strings.TrimSpace(c.text) != "" {
				filled++
			}
		}
		if filled > 1 {
			return false
		}
	}
	return true
}

// headerOf returns the cells of a line that names a key and a value, and what divides
// them; nil if it does not.
func headerOf(line []byte) (header []cell, separator byte, err error) {
	for _, separator := range []byte(separators) {
		cells := cellsOf(line, separator)
		var found []string
		for _, c := range cells {
			name := columnName(c.text)
			if slices.Contains(names, name) && slices.Contains(found, name) {
				return nil, 0, textfile.Errorf("", "two columns are named %q", name)
			}
			found = append(found, name)
		}
		hasKey := slices.Contains(found, "key") || slices.Contains(found, "key_base64")
		hasValue := slices.Contains(found, "value") || slices.Contains(found, "value_base64")
		if hasKey && hasValue {
			return cells, separator, nil
		}
	}
	return nil, 0, nil
}

// expirationName matches other names for the time at which a key expires, but not words such as "bottle".
var expirationName = regexp.MustCompile(`(^|[^a-z])p?ttl|ttl($|[^a-z])|expir|valid_?until|time_?to_?live`)

// checkExpirationColumns refuses a header with which keys that are meant to expire would be stored forever.
func checkExpirationColumns(header []cell) error {
	var columns []string
	for _, c := range header {
		columns = append(columns, columnName(c.text))
	}
	i := slices.IndexFunc(columns, expirationName.MatchString)
	if i < 0 || slices.Contains(columns, "ttl_ms") || slices.Contains(columns, "expires") {
		return nil
	}
	return textfile.Errorf("name it ttl_ms for milliseconds or expires for a time; if the keys should not expire, rename or remove it",
		"the column %q would be ignored, so no key would expire", header[i].text)
}

// columnName is a name of a record's members, however it was typed: "TTL ms" is ttl_ms.
func columnName(text string) string {
	return strings.NewReplacer(" ", "_", "-", "_").Replace(strings.ToLower(strings.TrimSpace(text)))
}

// cellsOf are those of one line; none if it cannot be read so.
func cellsOf(line []byte, separator byte) []cell {
	r := rows{input: &input{from: bufio.NewReader(bytes.NewReader(line)), line: 1, max: MaxRecord}, separator: separator}
	cells, err := r.row()
	if err != nil {
		return nil
	}
	return slices.Clone(cells)
}
