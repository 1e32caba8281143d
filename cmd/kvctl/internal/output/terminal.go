package output

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"runtime"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/term"
)

// NewPrinter returns a Printer that escapes control characters on each stream that is a terminal.
// Call Finish after the last result.
func NewPrinter(stdout, stderr io.Writer, progress bool) *Printer {
	guard := func(w io.Writer) io.Writer {
		if IsTerminal(w) {
			return &escaper{terminal: w}
		}
		return w
	}
	return &Printer{Stdout: guard(stdout), Stderr: guard(stderr), Progress: progress}
}

// Finish writes what standard output has held back; messages end with a newline and need no such step.
// If a result was escaped, it says so, because the data could also contain the text of an escape. In
// JSON, an escape does not change the meaning.
func (p *Printer) Finish() {
	if stdout, ok := p.Stdout.(*escaper); ok && stdout.finish() && !p.WantsJSON() {
		stdout.endLine()
		p.Note("note: control characters and binary data are shown as escapes; a pipe or a file gets the exact bytes")
	}
}

// Prompt asks for input if it comes from a terminal, where kvctl would otherwise seem to hang.
func (p *Printer) Prompt(from io.Reader, what string) {
	if file, isFile := from.(*os.File); !isFile || !IsTerminal(file) {
		return
	}
	end := "Ctrl-D"
	if runtime.GOOS == "windows" {
		end = "Ctrl-Z and Enter"
	}
	p.Note("type %s, then press %s on an empty line; Ctrl-C cancels", what, end)
}

// IsTerminal reports whether w is a terminal.
func IsTerminal(w io.Writer) bool {
	file, isFile := Direct(w).(*os.File)
	return isFile && term.IsTerminal(int(file.Fd()))
}

// Direct returns a stream of a Printer without its escaping, for a child process or for kvctl's own
// control sequences. Pass any other text through Escape.
func Direct(w io.Writer) io.Writer {
	if e, ok := w.(*escaper); ok {
		return e.terminal
	}
	return w
}

// Escape replaces invalid UTF-8, and all control characters except tabs and line endings.
func Escape(text string) string { return string(escape([]byte(text))) }

func escape(text []byte) []byte {
	safe := make([]byte, 0, len(text))
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		switch {
		case r == '\t', r == '\n', bytes.HasPrefix(text, []byte("\r\n")):
			safe = append(safe, text[0])
		case r < ' ', r == utf8.RuneError && size == 1:
			safe = fmt.Appendf(safe, `\x%02x`, text[0])
		case unicode.IsControl(r): // JSON strings can contain these, and stay valid in this form
			safe = fmt.Appendf(safe, `\u%04x`, r)
		default:
			safe = append(safe, text[:size]...)
		}
		text = text[size:]
	}
	return safe
}

// escaper applies Escape to a stream. It is safe for concurrent use, like the file that it wraps.
type escaper struct {
	terminal io.Writer

	mu      sync.Mutex
	held    []byte // the start of a character or line ending that the next write may complete
	escaped bool
	midLine bool
}

// Write implements io.Writer.
func (e *escaper) Write(p []byte) (int, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	text := append(e.held, p...)
	end := completeLength(text)
	e.held = bytes.Clone(text[end:])
	if err := e.show(text[:end]); err != nil {
		return 0, err
	}
	return len(p), nil
}

func (e *escaper) show(text []byte) error {
	if len(text) == 0 {
		return nil
	}
	safe := escape(text)
	e.escaped = e.escaped || len(safe) != len(text)
	e.midLine = text[len(text)-1] != '\n'
	_, err := e.terminal.Write(safe)
	return err
}

// finish writes the bytes that were held back, and reports whether anything has been escaped.
func (e *escaper) finish() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	_ = e.show(e.held) // nobody reads a terminal that has failed
	e.held = nil
	return e.escaped
}

func (e *escaper) endLine() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.midLine {
		_ = e.show([]byte("\n"))
	}
}

// completeLength is the length of text without a final carriage return or partial character.
func completeLength(text []byte) int {
	if bytes.HasSuffix(text, []byte("\r")) {
		return len(text) - 1
	}
	for i := max(0, len(text)-utf8.UTFMax+1); i < len(text); i++ {
		if !utf8.FullRune(text[i:]) {
			return i
		}
	}
	return len(text)
}
