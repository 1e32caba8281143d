package output

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"text/tabwriter"

	"golang.org/x/term"
)

// Printer writes results to standard output, and everything else to standard error.
type Printer struct {
	Stdout, Stderr io.Writer
	Format         string // the value of -o
	Progress       bool   // standard error is a terminal, where a progress bar can move
}

// JSON prints a value, indented unless the format is ndjson.
func (p *Printer) JSON(v any) error {
	encoder := json.NewEncoder(p.Stdout)
	encoder.SetEscapeHTML(false)
	if p.Format != "ndjson" {
		encoder.SetIndent("", "  ")
	}
	return encoder.Encode(v)
}

// WantsJSON reports whether the format is json or ndjson.
func (p *Printer) WantsJSON() bool { return p.Format == "json" || p.Format == "ndjson" }

// Table prints rows with aligned columns. Cells are separated by tabs.
func (p *Printer) Table(header string, rows []string) error {
	w := tabwriter.NewWriter(p.Stdout, 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, header)
	for _, row := range rows {
		fmt.Fprintln(w, row)
	}
	return w.Flush()
}

// Println prints a line on standard output.
func (p *Printer) Println(text string) error {
	_, err := fmt.Fprintln(p.Stdout, text)
	return err
}

// Result prints v if the format is JSON, and otherwise text.
func (p *Printer) Result(v any, text string) error {
	if p.WantsJSON() {
		return p.JSON(v)
	}
	return p.Println(text)
}

// Note prints a line on standard error.
func (p *Printer) Note(format string, args ...any) {
	fmt.Fprintf(p.Stderr, format+"\n", args...)
}

// TerminalHeight is the number of lines of the terminal on stdout.
func (p *Printer) TerminalHeight() int {
	if file, isFile := Direct(p.Stdout).(*os.File); isFile {
		if _, height, err := term.GetSize(int(file.Fd())); err == nil && height > 0 {
			return height
		}
	}
	return 24
}

// Applied is the error of a write that was applied and whose result could not be
// printed: without a word of that it would read as if nothing had happened.
func Applied(printing error) error {
	if printing == nil {
		return nil
	}
	return fmt.Errorf("the write was applied, but its result could not be printed: %w", printing)
}
