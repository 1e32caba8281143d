package output

import (
	"testing"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// A line is one line, and can be read in one way only.
func TestShown(t *testing.T) {
	for raw, want := range map[string]string{
		"":           "",
		"a b":        "a b",
		"é😀":         "é😀",
		`{"a": "b"}`: `{"a": "b"}`,
		`"a"`:        `"\"a\""`,
		"a\nb":       `"a\nb"`,
		"a\tb":       `"a\tb"`,
		"a\x00":      `"a\x00"`,
		"\xff":       `"\xff"`,
		"\u2028":     `"\u2028"`,
		"\x1b[31m":   `"\x1b[31m"`,
	} {
		if got := (Coding{}).Printable(raw); got != want {
			t.Errorf("%q: %s, want %s", raw, got, want)
		}
	}
	if got := (Coding{Hex: true}).Printable("a\n"); got != "610a" {
		t.Error(got)
	}
}

func TestCodingReadsWhatItPrints(t *testing.T) {
	for _, c := range []Coding{{}, {Hex: true}, {Base64: true}} {
		for _, raw := range []string{"", "a", "\x00\xff", "é"} {
			if got, err := c.Decode("KEY", c.Encode(raw)); err != nil || got != raw {
				t.Errorf("%+v: %q, %v", c, got, err)
			}
		}
	}
	for _, bad := range []struct {
		c    Coding
		text string
	}{{Coding{Hex: true}, "0"}, {Coding{Hex: true}, "zz"}, {Coding{Base64: true}, "YQ"}, {Coding{Hex: true, Base64: true}, ""}} {
		if _, err := bad.c.Decode("KEY", bad.text); exit.Code(t.Context(), err) != exit.Usage {
			t.Errorf("%+v takes %q: %v", bad.c, bad.text, err)
		}
	}
}
