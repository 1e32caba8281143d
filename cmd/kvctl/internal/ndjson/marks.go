package ndjson

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
)

// Format is that of exports which have a first and a last line of their own.
const Format = 1

// endedEarly is the first name in the last line of an export that could not go on. The
// line has no closing brace.
const endedEarly = "export ended early"

const cutFix = "create or copy the file again; --skip-bad imports the records that are present"

const partialFix = "--allow-partial imports the records that are present"

// IncompleteError says that the input is not the whole of what it was. It is met at
// the end of a part, when its records have been read.
type IncompleteError struct {
	Line int
	Err  error
	// Partial means that the input is intact, and declares that it has only some of the keys.
	Partial bool
}

func (e *IncompleteError) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Err) }

// Unwrap returns the cause.
func (e *IncompleteError) Unwrap() error { return e.Err }

// marks are the first and the last line of a whole export, {"export":{"format":1}} and
// {"end":{"records":N}}. Several exports may follow one another.
type marks struct {
	begun   int // the line in which the export began that is open; 0: none is
	records int // since then
	whole   int // exports that were complete
	seen    bool
	time    time.Time // at which the open export began, if it says so
}

// take reports whether an object is a mark, and what is wrong with the export.
func (m *marks) take(line int, text []byte) (isMark bool, err error) {
	if name := firstName(text); name != "export" && name != "end" {
		return false, nil
	}
	var mark struct {
		Export *struct {
			Format int       `json:"format"`
			Time   time.Time `json:"time"`
		} `json:"export"`
		End *struct {
			Records *int `json:"records"`
		} `json:"end"`
	}
	switch err := json.Unmarshal(text, &mark); {
	case err != nil, mark.Export == nil && (mark.End == nil || mark.End.Records == nil):
		return true, &LineError{Line: line, Err: errors.New("not a record, and not the first or last line of an export")}
	case mark.Export != nil && mark.Export.Format != Format:
		return true, &IncompleteError{Line: line, Err: textfile.Errorf("use the kvctl version that wrote it, or a newer one",
			"the export has format %d, but this kvctl supports only format %d", mark.Export.Format, Format)}
	case mark.Export != nil:
		err := m.end(line)
		m.begun, m.records, m.seen = line, 0, true
		m.time = mark.Export.Time
		if err == io.EOF {
			err = nil
		}
		return true, err
	}
	begun, found, meant := m.begun, m.records, *mark.End.Records
	m.begun, m.records = 0, 0
	m.time = time.Time{}
	switch {
	case begun == 0:
		return true, &IncompleteError{Line: line, Err: textfile.Errorf(cutFix, "an export of %s ends here, but its first line is missing", countOf(meant, "record"))}
	case found != meant:
		return true, &IncompleteError{Line: line, Err: textfile.Errorf(cutFix, "the export has %s but should have %d", countOf(found, "record"), meant)}
	}
	m.whole++
	return true, nil
}

// end is io.EOF, unless an export is open.
func (m *marks) end(line int) error {
	if m.begun == 0 {
		return io.EOF
	}
	begun := m.begun
	m.begun = 0
	return &IncompleteError{Line: line, Err: textfile.Errorf(cutFix, "the export that starts on line %d is truncated: it has %s, and its last line is missing", begun, countOf(m.records, "record"))}
}

// endEarly takes the last line of an export that failed, or that skipped unavailable shards.
func (m *marks) endEarly(line int, text []byte) error {
	var mark struct {
		Reason  string `json:"export ended early"`
		Records *int   `json:"records"` // only in a partial export
	}
	if err := json.Unmarshal(append(text, '}'), &mark); err != nil || mark.Reason == "" {
		mark.Reason, mark.Records = "the reason is truncated", nil
	}
	if mark.Records == nil {
		return &IncompleteError{Line: line, Err: textfile.Errorf("run the export again; --skip-bad imports the records that are present",
			"the export ended early and is incomplete: %s", mark.Reason)}
	}
	begun, found := m.begun, m.records
	m.begun, m.records = 0, 0
	m.time = time.Time{}
	if begun > 0 && found != *mark.Records {
		return &IncompleteError{Line: line, Err: textfile.Errorf(cutFix, "the export has %s but should have %d", countOf(found, "record"), *mark.Records)}
	}
	return &IncompleteError{Line: line, Partial: true, Err: textfile.Errorf(partialFix, "the export reports: %s", mark.Reason)}
}

// countOf omits the separators of english.Plural, because the counts are compared with those in the input.
func countOf(n int, noun string) string {
	return fmt.Sprintf("%d %s", n, english.PluralWord(n, noun, ""))
}
