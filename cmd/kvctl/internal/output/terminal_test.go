package output

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestKC4_ATerminalGetsNoControlCharacters(t *testing.T) {
	for text, want := range map[string]string{
		"one\n\ttwo\r\n":           "one\n\ttwo\r\n",
		"größe 日本 👩\u200d💻 \ufffd": "größe 日本 👩\u200d💻 \ufffd",
		"\x1b[2J\x1b]0;title\a":    `\x1b[2J\x1b]0;title\x07`,
		"a\rb\b\x00\r":             `a\x0db\x08\x00\x0d`,
		"\u009b2J\x7f":             `\u009b2J\u007f`,
		"\x9b\xff\xe6\x97":         `\x9b\xff\xe6\x97`,
	} {
		for size := 1; size <= len(text); size++ { // a buffer may split the text anywhere
			var shown, notes strings.Builder
			p := &Printer{Stdout: &escaper{terminal: &shown}, Stderr: &notes}
			for rest := text; rest != ""; rest = rest[min(size, len(rest)):] {
				if _, err := p.Stdout.Write([]byte(rest[:min(size, len(rest))])); err != nil {
					t.Fatal(err)
				}
			}
			p.Finish()
			escaped, wantShown := want != text, want
			if escaped {
				wantShown += "\n" // the note starts on its own line
			}
			if shown.String() != wantShown || (notes.Len() > 0) != escaped {
				t.Errorf("%q in writes of %d: got %q and the note %q, want %q", text, size, &shown, &notes, wantShown)
			}
		}
	}
}

func TestKC4_EscapingKeepsTheMeaningOfJSON(t *testing.T) {
	const value = "\x1b\x7f\u009b\\\u0085\r"
	var shown strings.Builder
	p := &Printer{Stdout: &escaper{terminal: &shown}, Stderr: &shown, Format: "json"}
	if err := p.JSON(value); err != nil {
		t.Fatal(err)
	}
	p.Finish()
	var got string
	if err := json.Unmarshal([]byte(shown.String()), &got); err != nil || got != value {
		t.Errorf("%s is %q: %v", &shown, got, err)
	}
}

func TestKC4_AProgressBarEscapesItsText(t *testing.T) {
	var shown strings.Builder
	p := &Printer{Stderr: &escaper{terminal: &shown}, Progress: true}
	p.NewBar("first\a", 1, false).Describe("second\a")
	p.NewBar("third\a", 2, false).Add(1)
	if got := shown.String(); strings.Contains(got, "\a") || !strings.Contains(got, "\r"+`second\x07`) || !strings.Contains(got, `third\x07`) {
		t.Errorf("got %q", got)
	}
}
