package ndjson

import (
	"regexp"
	"strings"

	"github.com/ringfort/ringfort/cmd/kvctl/internal/textfile"
)

// Escapes says what a backslash means in a table. A file does not show that, so unless it is chosen, a
// table that would read differently as PostgreSQL's output is refused (I3).
type Escapes string

// The values of --escapes.
const (
	NoEscapes       Escapes = "none"     // a backslash is text
	PostgresEscapes Escapes = "postgres" // the text format of COPY, in which quotes are text
)

// postgresNull is the cell that PostgreSQL and MySQL write for NULL.
const postgresNull = `\N`

var (
	// escapedText matches a cell that has backslashes only in the sequences that COPY TO writes.
	escapedText = regexp.MustCompile(`^[^\\]*(\\[\\bfnrtv][^\\]*)+$`)
	// hexBytes matches the text form of PostgreSQL's type bytea.
	hexBytes = regexp.MustCompile(`^\\x([0-9a-f]{2})*$`)

	unescaper = strings.NewReplacer(`\\`, `\`, `\b`, "\b", `\f`, "\f", `\n`, "\n", `\r`, "\r", `\t`, "\t", `\v`, "\v")
)

// checkUnescaped refuses a row whose meaning depends on the choice of Escapes.
func checkUnescaped(cells []cell, separator byte) error {
	for _, c := range cells {
		isNull := c.text == postgresNull && !c.quoted
		if isNull || separator == '\t' && strings.Contains(c.text, `\`) && escapedText.MatchString(c.text) {
			return textfile.Errorf("import the file again with --escapes postgres if PostgreSQL's COPY has written it, or else with --escapes none",
				"the backslash in %.40q may be an escape character or text", c.text)
		}
	}
	return nil
}

// unescape returns the text of a cell in the text format of COPY.
func unescape(text string) (string, error) {
	if !strings.Contains(text, `\`) {
		return text, nil
	}
	if !escapedText.MatchString(text) {
		return "", textfile.Errorf("use COPY with its default delimiter, or --escapes none if backslashes are text",
			"%.40q has an unknown escape sequence", text)
	}
	return unescaper.Replace(text), nil
}

// checkNotBytea refuses a key or a value that PostgreSQL may have written in hexadecimal.
func checkNotBytea(name, text string) error {
	if !strings.HasPrefix(text, `\x`) || !hexBytes.MatchString(text) {
		return nil
	}
	return textfile.Errorf("select encode("+name+", 'base64') AS "+name+"_base64 instead, or pass --escapes none if it is text",
		"the %s %.40q looks like PostgreSQL's bytea in hexadecimal", name, text)
}
