package ndjson

import (
	"bufio"
	"bytes"
	"fmt"
	"io"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
)

// input reads text by the byte, and knows the line.
type input struct {
	from *bufio.Reader
	line int // that the next byte lies in, counted from 1
	size int // bytes read since the last record

	max    int    // bytes of a record
	text   []byte // what was kept of the record that is being read, up to max
	length int    // bytes that were to be kept
}

func newInput(r io.Reader) *input {
	return &input{from: bufio.NewReaderSize(r, 64<<10), line: 1, max: MaxRecord}
}

func (in *input) next() (byte, error) {
	c, err := in.from.ReadByte()
	if err == io.EOF {
		return 0, err
	}
	if err != nil {
		return 0, fmt.Errorf("at line %d: %w", in.line, err)
	}
	in.size++
	if c == '\n' {
		in.line++
	}
	return c, nil
}

// back takes back the latest byte, which was no line end.
func (in *input) back() {
	if err := in.from.UnreadByte(); err != nil {
		panic(err) // it is only called after next
	}
	in.size--
}

// mark is the byte-order mark. Within a text it stands where files were put together.
const mark = "\ufeff"

// isMark reads on behind a mark, if a byte begins one.
func (in *input) isMark(first byte) bool {
	if first != mark[0] {
		return false
	}
	rest, _ := in.from.Peek(len(mark) - 1) // its error comes again with the next read
	if string(rest) != mark[1:] {
		return false
	}
	n, _ := in.from.Discard(len(rest)) // they are there
	in.size += n
	return true
}

// begin forgets what was kept.
func (in *input) begin() { in.text, in.length = in.text[:0], 0 }

func (in *input) keep(c byte) {
	if in.length++; in.length <= in.max {
		in.text = append(in.text, c)
	}
}

// keepLiteral reads and keeps the buffered part of a string, up to the next byte that needs a closer look.
func (in *input) keepLiteral() {
	run := in.buffered()
	n := literalRun(run)
	in.text = append(in.text, run[:min(n, max(0, in.max-in.length))]...)
	in.length += n
	in.size += n
	_, _ = in.from.Discard(n) // they are there
}

func (in *input) tooLong() error {
	if in.length > in.max {
		return fmt.Errorf("the record is longer than %d MiB", in.max>>20)
	}
	return nil
}

// skipLine reads past the end of the line, and returns its last byte that is no space.
func (in *input) skipLine() (last byte, err error) {
	for {
		c, err := in.next()
		if err != nil && err != io.EOF {
			return last, err
		}
		if err == io.EOF || c == '\n' {
			return last, nil
		}
		if !isSpace(c) {
			last = c
		}
	}
}

// skipBlank reads what is blank up to the end of the line, as far as it has come: a
// record is not held back until there is more behind it.
func (in *input) skipBlank() error {
	for in.from.Buffered() > 0 {
		c, err := in.next()
		switch {
		case err != nil:
			return err
		case c == '\n':
			return nil
		case !isSpace(c) && c != ',':
			in.back()
			return nil
		}
	}
	return nil
}

// ahead returns the line that begins a number of bytes from here, without reading it,
// or as much of it as fits into the buffer.
func (in *input) ahead(at int) []byte {
	for n := at + 1; ; n = in.from.Buffered() + 1 {
		_, err := in.from.Peek(n)
		all, _ := in.from.Peek(in.from.Buffered())
		line := all[min(at, len(all)):]
		if end := bytes.IndexByte(line, '\n'); end >= 0 {
			return line[:end+1]
		}
		if err != nil {
			return line // the end, or an error that the next read will meet
		}
	}
}

// isSpace knows the white space of JSON.
func isSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }

// formsFix is for input in which nothing was a record.
const formsFix = `CSV and TSV need a header with key and value columns; see docs/develop/import.md for the supported formats`

// misfit is a fault of text that no record begins with.
func (in *input) misfit(problem string) error {
	if bytes.HasPrefix(bytes.TrimSpace(in.buffered()), []byte("{")) {
		return textfile.Errorf("", "%s", problem) // the next line looks better
	}
	return textfile.Errorf(formsFix, "%s", problem)
}

// buffered is what has come of the text behind this place.
func (in *input) buffered() []byte {
	all, _ := in.from.Peek(in.from.Buffered())
	return all
}
