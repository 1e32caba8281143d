package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"text/tabwriter"
	"time"
)

// Printer writes results to standard output, and everything else to standard error.
type Printer struct {
	stdout, stderr io.Writer
	format         string // the value of -o
	progress       bool   // standard error is a terminal, where a progress bar can move
}

func (p *Printer) printJSON(v any) error {
	encoder := json.NewEncoder(p.stdout)
	encoder.SetEscapeHTML(false)
	if p.format != "ndjson" {
		encoder.SetIndent("", "  ")
	}
	return encoder.Encode(v)
}

func (p *Printer) wantsJSON() bool { return p.format == "json" || p.format == "ndjson" }

// table prints rows with aligned columns. Cells are separated by tabs.
func (p *Printer) table(header string, rows []string) error {
	w := tabwriter.NewWriter(p.stdout, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, header)
	for _, row := range rows {
		fmt.Fprintln(w, row)
	}
	return w.Flush()
}

// applied is the error of a write that was applied and whose result could not be
// printed: without a word of that it would read as if nothing had happened.
func applied(printing error) error {
	if printing == nil {
		return nil
	}
	return fmt.Errorf("the write was applied, but its result could not be printed: %w", printing)
}

func (p *Printer) println(text string) error {
	_, err := fmt.Fprintln(p.stdout, text)
	return err
}

// answer prints what was asked for in JSON, or else in words.
func (p *Printer) answer(v any, text string) error {
	if p.wantsJSON() {
		return p.printJSON(v)
	}
	return p.println(text)
}

// inWords has a word for every element of a list.
func inWords[T any](list []T, word func(T) string) []string {
	words := make([]string, len(list))
	for i, e := range list {
		words[i] = word(e)
	}
	return words
}

// object is a JSON object whose members keep their order.
type object []member

// member is a name and its value. It is an alias so that go vet accepts {"name", value} in other
// packages.
type member = struct {
	name  string
	value any
}

// MarshalJSON implements json.Marshaler.
func (o object) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	b.WriteByte('{')
	for i, m := range o {
		if i > 0 {
			b.WriteByte(',')
		}
		if err := encoder.Encode(m.name); err != nil {
			return nil, err
		}
		b.Truncate(b.Len() - 1) // Encode ends with a newline
		b.WriteByte(':')
		if err := encoder.Encode(m.value); err != nil {
			return nil, err
		}
		b.Truncate(b.Len() - 1)
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

// instant shows a deadline in JSON and tables; nil for none.
func instant(t time.Time) any {
	if t.IsZero() {
		return nil
	}
	return t.UTC().Format(time.RFC3339Nano)
}
