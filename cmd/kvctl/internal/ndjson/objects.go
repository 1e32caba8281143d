package ndjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
)

// maxDepth bounds objects within objects. Records have a depth of one.
const maxDepth = 32

// objects splits text into JSON objects, wherever their lines end. There may be commas
// between them, and brackets around them: an array reads as its elements do.
type objects struct {
	*input
	marks       marks
	array       int // the line in which the array began that is open; 0: none is
	etcd        etcdDump
	sawEtcd     bool
	emptyValues bool // see Options.AllowEmptyValues
}

func (o *objects) next() (*Record, error) {
	for {
		if record := o.etcd.take(); record != nil {
			return record, nil
		}
		c, err := o.input.next()
		if err == io.EOF {
			return nil, o.end()
		}
		if err != nil {
			return nil, err
		}
		switch {
		case isSpace(c), c == ',':
		case c == mark[0]:
			isMark, err := o.skipMark()
			if err != nil {
				return nil, err
			}
			if !isMark {
				return nil, o.skip(c)
			}
		case c == '[' && o.array == 0:
			o.array = o.line
		case c == ']' && o.array > 0:
			o.array = 0
			if o.etcd.open {
				if err := o.endOfEtcd(); err != nil {
					return nil, err
				}
			}
		case c == '{':
			record, err := o.object()
			if record != nil || err != nil {
				return record, err
			}
		default:
			return nil, o.skip(c)
		}
	}
}

// skip passes over a line in which no object begins.
func (o *objects) skip(first byte) error {
	line, begins := o.line, append([]byte{first}, o.buffered()...)
	o.begin()
	last, err := o.skipLine()
	if err != nil {
		return err
	}
	if last == ']' || last == 0 && first == ']' {
		o.array = 0
	}
	if end := bytes.IndexAny(begins, "\r\n"); end >= 0 {
		begins = begins[:end]
	}
	return &LineError{Line: line, Err: o.misfit(fmt.Sprintf("not a record: expected a JSON object, but the line starts with %.30q", bytes.TrimSpace(begins)))}
}

// end is what the end of the text means.
func (o *objects) end() error {
	if line := o.array; line > 0 {
		o.array, o.etcd.open = 0, false
		return &IncompleteError{Line: o.line, Err: textfile.Errorf(cutFix, "the file ends inside the JSON array that starts on line %d: it is truncated", line)}
	}
	return o.marks.end(o.line)
}

// object reads on behind a brace. It returns nothing for an object that is no record
// but belongs to its form.
func (o *objects) object() (*Record, error) {
	line := o.line
	o.begin()
	o.keep('{')
	err := o.toEnd()
	if errors.Is(err, errList) {
		o.array, o.sawEtcd = line, true
		o.etcd = etcdDump{open: true, hasValues: o.emptyValues}
		if o.checkEncoding(o.text) != nil || json.Unmarshal(append(o.text, "]}"...), &o.etcd.totals) != nil {
			return nil, &IncompleteError{Line: line, Err: textfile.Errorf(cutFix, "the beginning of the etcd dump is damaged")}
		}
		return nil, nil
	}
	if err != nil {
		return nil, o.unfinished(line, err)
	}
	if err := o.checkKept(); err != nil {
		return nil, &LineError{Line: line, Err: err}
	}
	if isMark, err := o.marks.take(line, o.text); isMark {
		return nil, err
	}
	if o.etcd.open {
		return nil, o.etcd.add(line, o.text)
	}
	if isEtcdDump(o.text) {
		return nil, new(etcdDump).end(line, o.text) // a dump without keys has no list
	}
	record, err := parseRecord(o.text)
	if err != nil {
		return nil, &LineError{Line: line, Err: err}
	}
	if err := o.skipBlank(); err != nil {
		return nil, err
	}
	record.Line = line
	record.exported = o.marks.begun > 0
	if record.Expires.IsZero() && record.TTL > 0 && !o.marks.time.IsZero() { // older exports have only ttl_ms
		record.Expires = o.marks.time.Add(record.TTL)
	}
	o.marks.records++
	return record, nil
}

var (
	errNoEnd = errors.New("the JSON object is not closed")
	errCut   = errors.New("the file ends in the middle of a record")
	errBreak = errors.New(`a line ends inside a string; write a line break in a value as \n`)
	errDeep  = errors.New("not a record: objects or arrays are nested too deeply")
	errList  = errors.New("unexpected start of an etcd dump's key list")
)

// toEnd keeps what follows, up to the brace that closes the object. An object that has
// no end costs no more than its own lines: the next one is known by the brace that its
// line begins with.
func (o *objects) toEnd() error {
	open := []byte{'{'}
	inString, escaped, fresh := false, false, false
	for len(open) > 0 {
		if inString && !escaped {
			o.keepLiteral()
		}
		c, err := o.input.next()
		if err == io.EOF {
			return errCut
		}
		if err != nil {
			return err
		}
		if fresh && c == '{' && open[len(open)-1] == '{' {
			o.back()
			return errNoEnd
		}
		o.keep(c)
		switch {
		case inString && isLineEnd(c):
			return errBreak
		case escaped:
			escaped = false
		case inString:
			escaped, inString = c == '\\', c != '"'
		case c == '"':
			inString = true
		case c == '[' && len(open) == 1 && isListOfEtcd(o.text):
			return errList
		case c == '{', c == '[':
			if open = append(open, c); len(open) > maxDepth {
				_, err := o.skipLine()
				return cmp.Or(err, errDeep)
			}
		case c == '}', c == ']':
			open = open[:len(open)-1]
		}
		fresh = isLineEnd(c) || fresh && isSpace(c)
	}
	return nil
}

// unfinished says what an object without an end means.
func (o *objects) unfinished(line int, err error) error {
	if firstName(o.text) == endedEarly {
		return o.marks.endEarly(line, o.text)
	}
	if o.gaveUp() {
		return &LineError{Line: line, Err: err}
	}
	for _, problem := range []error{errNoEnd, errCut, errBreak, errDeep} {
		if errors.Is(err, problem) {
			return &LineError{Line: line, Err: err}
		}
	}
	return err
}

// firstName is the name of an object's first member.
func firstName(text []byte) string {
	inner := bytes.TrimLeft(text, "{ \t\r\n")
	name, _, closed := bytes.Cut(bytes.TrimPrefix(inner, []byte(`"`)), []byte(`"`))
	if !closed || !bytes.HasPrefix(inner, []byte(`"`)) {
		return ""
	}
	return string(name)
}

// endOfEtcd reads what follows the list, and checks that the dump is complete.
func (o *objects) endOfEtcd() error {
	o.etcd.open = false
	line := o.line
	o.begin()
	if err := o.toEnd(); errors.Is(err, errCut) {
		return &IncompleteError{Line: line, Err: textfile.Errorf(cutFix, "the file ends before the key count of the etcd dump")}
	} else if err != nil {
		return o.unfinished(line, err)
	}
	return o.etcd.end(line, append([]byte("{"), bytes.TrimLeft(o.text, ", \t\r\n")...))
}
