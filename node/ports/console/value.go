package console

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/ringfort/ringfort/internal/kverr"
)

// This file converts between bytes and the text that a browser shows or edits.

const (
	previewBytes = 80
	maxTextBytes = 64 << 10 // of a value that is shown as text or JSON
	maxDumpBytes = 16 << 10
	maxEditBytes = 256 << 10
)

// format is a way to show or to edit a value. Its name is a parameter of the pages.
type format string

const (
	asText   format = "text"
	asJSON   format = "json"
	asHex    format = "hex"
	asBase64 format = "base64"
)

var formatLabels = map[format]string{asText: "Text", asJSON: "JSON", asHex: "Hex", asBase64: "Base64"}

// Label names the format on a page.
func (f format) Label() string { return formatLabels[f] }

// chooseFormat returns the offered format that the URL asks for, or else the first, and links to all.
func chooseFormat(r *request, offered []format) (chosen format, links []link) {
	if chosen = format(r.param("as")); !slices.Contains(offered, chosen) {
		chosen = offered[0]
	}
	for _, f := range offered {
		links = append(links, link{f.Label(), r.with("as", string(f), "done", "", "version", ""), f == chosen})
	}
	return chosen, links
}

// isText reports whether a value is UTF-8 with no control characters but the allowed ones.
func isText(value []byte, allowed string) bool {
	return utf8.Valid(value) && !bytes.ContainsFunc(value, func(r rune) bool { return unicode.IsControl(r) && !strings.ContainsRune(allowed, r) })
}

// head returns up to limit bytes, without splitting a character.
func head(value []byte, limit int) []byte {
	if len(value) <= limit {
		return value
	}
	end := limit
	for end > limit-utf8.UTFMax && !utf8.RuneStart(value[end]) {
		end--
	}
	return value[:end]
}

// shownPart is head, unless the user has asked for the whole value.
func shownPart(value []byte, limit int, whole bool) []byte {
	if whole {
		return value
	}
	return head(value, limit)
}

// preview returns the start of a value on one line.
func preview(value []byte) (text string, binary bool) {
	start := head(value, previewBytes)
	if binary = !isText(start, "\t\r\n"); binary {
		start = value[:min(len(value), previewBytes/4)]
		text = fmt.Sprintf("% x", start)
	} else {
		text = strings.Join(strings.Fields(string(start)), " ")
	}
	if len(start) < len(value) {
		text += "…"
	}
	return text, binary
}

// viewFormats returns the ways to show a value, the best one first.
func viewFormats(value []byte, whole bool) []format {
	switch {
	case !isText(shownPart(value, maxTextBytes, whole), "\t\r\n"):
		return []format{asHex}
	case len(value) <= maxTextBytes && json.Valid(value) && indentation(value) > 0 && indentation(value) <= 4*maxTextBytes:
		return []format{asJSON, asText, asHex}
	}
	return []format{asText, asHex}
}

// indentation bounds what indenting adds to valid JSON, which grows with the square of its depth.
func indentation(value []byte) (added int) {
	depth, quoted := 0, false
	for i := 0; i < len(value); i++ {
		switch c := value[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[' || c == '{':
			depth++
			added += 2 * (1 + 2*depth) // a line for the first element, and one for the end
		case c == ']' || c == '}':
			depth--
		case c == ',':
			added += 1 + 2*depth
		}
	}
	return added
}

// show returns a value in one of its viewFormats, and how many of its bytes that covers.
func (f format) show(value []byte, whole bool) (text string, shown int) {
	switch f {
	case asJSON:
		var indented bytes.Buffer
		_ = json.Indent(&indented, value, "", "  ") // it is valid; unlike decoding, this keeps numbers and order
		return indented.String(), len(value)
	case asText:
		value = shownPart(value, maxTextBytes, whole)
		return string(value), len(value)
	}
	if !whole {
		value = value[:min(len(value), maxDumpBytes)]
	}
	return hex.Dump(value), len(value)
}

// editFormats returns the formats in which a value survives a textarea, the best one first. A browser
// rewrites carriage returns, NUL and invalid UTF-8.
func editFormats(value []byte) []format {
	if isText(value, "\t\n") {
		return []format{asText, asHex, asBase64}
	}
	return []format{asHex, asBase64}
}

// encode returns a value in one of its editFormats.
func (f format) encode(value []byte) string {
	switch f {
	case asHex:
		var lines strings.Builder
		for line := range slices.Chunk(value, 16) {
			fmt.Fprintf(&lines, "% x\n", line)
		}
		return lines.String()
	case asBase64:
		return base64.StdEncoding.EncodeToString(value)
	}
	return string(value)
}

// decode is the inverse of encode, for text that a browser has submitted.
func (f format) decode(text string) (value []byte, err error) {
	switch f {
	case asText:
		return []byte(strings.ReplaceAll(text, "\r\n", "\n")), nil // browsers send every line break as CRLF
	case asHex:
		value, err = hex.DecodeString(strings.Join(strings.Fields(text), ""))
	case asBase64:
		value, err = base64.StdEncoding.DecodeString(strings.Join(strings.Fields(text), ""))
	default:
		return nil, kverr.New(kverr.Invalid, "the format %.20q is not text, hex or base64", f)
	}
	if err != nil {
		return nil, kverr.New(kverr.Invalid, "the value is not valid %s: %w", f, err)
	}
	return value, nil
}

// parseKey is the inverse of formatKey, so that any key can be typed. Quotes around text that needs none
// are part of the key. Plain text may follow a prefix that needs its quotes, because forms fill in such a
// prefix for the user to continue.
func parseKey(text string) string {
	quoted, err := strconv.QuotedPrefix(text)
	if err != nil || text[0] != '"' || !utf8.ValidString(text) {
		return text
	}
	prefix, _ := strconv.Unquote(quoted) // QuotedPrefix has checked it
	rest := text[len(quoted):]
	needsQuotes := formatKey(prefix) != prefix || strings.Contains(quoted, `\`)
	if rest == "" && needsQuotes || formatKey(prefix) == quoted {
		return prefix + rest
	}
	return text
}
