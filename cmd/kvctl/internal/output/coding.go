package output

import (
	"encoding/base64"
	"encoding/hex"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/exit"
)

// Coding is how keys and values are written on the command line and printed.
type Coding struct{ Hex, Base64 bool }

// Register defines --hex and --base64.
func (c *Coding) Register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&c.Hex, "hex", false, "use hexadecimal for keys and values in arguments and output")
	cmd.Flags().BoolVar(&c.Base64, "base64", false, "use base64 for keys and values in arguments and output")
}

// Decode reads an argument; what names it in the error.
func (c Coding) Decode(what, text string) (string, error) {
	switch {
	case c.Hex && c.Base64:
		return "", exit.Usagef("", "--hex and --base64 cannot be combined")
	case c.Hex:
		raw, err := hex.DecodeString(text)
		if err != nil {
			return "", exit.Usagef("--hex takes two digits per byte, as in 00ff", "%s: %q is not hexadecimal", what, text)
		}
		return string(raw), nil
	case c.Base64:
		raw, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return "", exit.Usagef("--base64 takes standard base64 with padding, as in AP8=", "%s: %q is not base64", what, text)
		}
		return string(raw), nil
	}
	return text, nil
}

// Encode is how bytes are printed where nothing else stands on the line, or where
// the reader asked for them as they are.
func (c Coding) Encode(raw string) string {
	switch {
	case c.Hex:
		return hex.EncodeToString([]byte(raw))
	case c.Base64:
		return base64.StdEncoding.EncodeToString([]byte(raw))
	}
	return raw
}

// Printable is how bytes are printed on a line with others: as they are if they are
// printable text, and otherwise quoted, so that a line is always one line and can
// be read in one way only.
func (c Coding) Printable(raw string) string {
	text := c.Encode(raw)
	printable := utf8.ValidString(text) && !strings.HasPrefix(text, `"`) && !strings.ContainsFunc(text, func(r rune) bool {
		return !unicode.IsPrint(r)
	})
	if printable {
		return text
	}
	return strconv.Quote(text)
}

// Name is that of a member or column that holds bytes.
func (c Coding) Name(name string) string {
	switch {
	case c.Hex:
		return name + "_hex"
	case c.Base64:
		return name + "_base64"
	}
	return name
}

// Field shows bytes in JSON: text as it is, and in base64 under another name if
// they are no text, in the form that import reads.
func (c Coding) Field(name, raw string) Member {
	if !c.Hex && !utf8.ValidString(raw) {
		c.Base64 = true
	}
	return Member{c.Name(name), c.Encode(raw)}
}

// DecodeAll reads the KEYs of a command line.
func (c Coding) DecodeAll(texts []string) ([]string, error) {
	keys := make([]string, len(texts))
	for i, text := range texts {
		var err error
		if keys[i], err = c.Decode("KEY", text); err != nil {
			return nil, err
		}
		if keys[i] == "" && len(texts) > 1 {
			// A variable that is not set: nothing is done to the others either.
			return nil, exit.Usagef("", "KEY %d of %d is empty", i+1, len(texts))
		}
	}
	return keys, nil
}
