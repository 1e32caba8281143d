package ndjson

import (
	"io"
	"strings"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
)

// rows reads the rows of a table as RFC 4180 has them. A line break inside quotes is
// taken as it is: encoding/csv makes \n of \r\n, which are other bytes.
// Outside quotes, CR and LF each end a row, so a CRLF is followed by an empty row.
type rows struct {
	*input
	separator byte
	cells     []cell
	unended   bool // the last row had no line end
	escapes   Escapes
}

// maxCells bounds the memory of a row, since empty cells do not count toward its length.
const maxCells = 1 << 16

// cell is a field of a row.
type cell struct {
	text   string
	quoted bool
}

// hasText reports whether a cell has more than padding.
func (c cell) hasText() bool { return strings.TrimSpace(c.text) != "" || c.quoted && c.text != "" }

// row returns the next row, whose cells are valid until the next call, or io.EOF.
func (r *rows) row() ([]cell, error) {
	r.cells = r.cells[:0]
	r.begin()
	begun := r.line
	for first := true; ; first = false {
		end, err := r.cell(first, begun)
		if err != nil {
			return nil, err
		}
		if end != r.separator {
			r.unended = end == 0
			return r.cells, r.checkKept()
		}
		if len(r.cells) == maxCells {
			if _, err := r.skipLine(); err != nil {
				return nil, err
			}
			return nil, textfile.Errorf("", "the row has more than %d cells", maxCells)
		}
	}
}

// cell reads a field and what ends it: the separator, a line end, or 0 for the end.
func (r *rows) cell(first bool, begun int) (end byte, err error) {
	from := r.length
	c, err := r.input.next()
	if err == io.EOF && first {
		return 0, err
	}
	for err == nil && c == ' ' { // before a quote it is none of the text
		r.keep(c)
		c, err = r.input.next()
	}
	if err == nil && c == '"' && r.escapes != PostgresEscapes {
		return r.quoted(begun)
	}
	for ; err == nil; c, err = r.input.next() {
		if c == r.separator || isLineEnd(c) {
			end = c
			break
		}
		r.keep(c)
	}
	if err != nil && err != io.EOF {
		return 0, err
	}
	r.cells = append(r.cells, cell{text: r.kept(from)})
	return end, nil
}

// kept is what was kept from a place on. Of a row that is too long it is a part.
func (r *rows) kept(from int) string { return string(r.text[min(from, len(r.text)):]) }

// quoted reads on behind a quote, where two stand for one.
func (r *rows) quoted(begun int) (end byte, err error) {
	from, opened := r.length, r.line
	for {
		c, err := r.input.next()
		if err == io.EOF {
			return 0, &LineError{Line: begun, Err: textfile.Errorf("", "the quote that opens on line %d is not closed", opened)}
		}
		if err != nil {
			return 0, err
		}
		if c != '"' {
			r.keep(c)
			continue
		}
		if c, err = r.input.next(); err == nil && c == '"' {
			r.keep(c)
			continue
		}
		r.cells = append(r.cells, cell{text: r.kept(from), quoted: true})
		for err == nil && c == ' ' {
			c, err = r.input.next()
		}
		switch {
		case err == io.EOF:
			return 0, nil
		case err != nil:
			return 0, err
		case c == r.separator, isLineEnd(c):
			return c, nil
		}
		if _, err := r.skipLine(); err != nil {
			return 0, err
		}
		return 0, &LineError{Line: begun, Err: textfile.Errorf(`write a quote inside a quoted cell as ""`, "unexpected text after a closing quote")}
	}
}
