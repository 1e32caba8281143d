package script

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	lua "github.com/yuin/gopher-lua"
)

// jsonDecoder parses JSON as cjson does. Package encoding/json cannot be metered, and would replace
// the bytes of a string that are not UTF-8.
type jsonDecoder struct {
	*machine
	text     string
	position int // of the first byte after the current token

	// The current token.
	kind    string // what cjson calls it in error messages
	start   int
	literal lua.LValue // nil if the token is not a value by itself
}

const (
	tokenObjectBegin = "T_OBJ_BEGIN"
	tokenObjectEnd   = "T_OBJ_END"
	tokenArrayBegin  = "T_ARR_BEGIN"
	tokenArrayEnd    = "T_ARR_END"
	tokenColon       = "T_COLON"
	tokenComma       = "T_COMMA"
	tokenString      = "T_STRING"
	tokenEnd         = "T_END"
)

var jsonPunctuation = [256]string{
	'{': tokenObjectBegin, '}': tokenObjectEnd, '[': tokenArrayBegin, ']': tokenArrayEnd, ':': tokenColon, ',': tokenComma,
}

func (m *machine) decodeJSON(text string) lua.LValue {
	m.work(2 * len(text))
	d := jsonDecoder{machine: m, text: text}
	d.advance()
	v := d.value(0)
	d.expect(tokenEnd, "the end")
	return v
}

func (d *jsonDecoder) unexpected(want string) {
	d.fail("Expected %s but found %s at character %d", want, d.kind, d.start+1)
}

// accept moves past the current token if it is of a kind.
func (d *jsonDecoder) accept(kind string) bool {
	if d.kind != kind {
		return false
	}
	d.advance()
	return true
}

func (d *jsonDecoder) expect(kind, want string) {
	if !d.accept(kind) {
		d.unexpected(want)
	}
}

func (d *jsonDecoder) value(depth int) lua.LValue {
	if v := d.literal; v != nil {
		d.advance()
		return v
	}
	if d.kind != tokenObjectBegin && d.kind != tokenArrayBegin {
		d.unexpected("value")
	}
	if depth == maxJSONDepth {
		d.fail("Found too many nested data structures (%d) at character %d", depth+1, d.position)
	}
	t := d.newTable(0)
	if d.accept(tokenObjectBegin) {
		d.fields(t, depth+1)
	} else {
		d.advance()
		d.elements(t, depth+1)
	}
	return t
}

func (d *jsonDecoder) fields(t *lua.LTable, depth int) {
	if d.accept(tokenObjectEnd) {
		return
	}
	for more := true; more; more = d.accept(tokenComma) {
		key := d.literal
		d.expect(tokenString, "object key string")
		d.expect(tokenColon, "colon")
		d.rawSet(t, key, d.value(depth))
	}
	d.expect(tokenObjectEnd, "comma or object end")
}

func (d *jsonDecoder) elements(t *lua.LTable, depth int) {
	if d.accept(tokenArrayEnd) {
		return
	}
	for i := 1; i == 1 || d.accept(tokenComma); i++ {
		d.rawSet(t, lua.LNumber(i), d.value(depth))
	}
	d.expect(tokenArrayEnd, "comma or array end")
}

// advance reads the next token. A malformed one gets a kind that nothing accepts.
func (d *jsonDecoder) advance() {
	d.step(2)
	rest := strings.TrimLeft(d.text[d.position:], " \t\n\r")
	d.start = len(d.text) - len(rest)
	d.position, d.literal = d.start, nil
	token := func(kind string, size int, literal lua.LValue) {
		d.kind, d.position, d.literal = kind, d.start+size, literal
	}
	switch c := byteAt(rest, 0); {
	case rest == "":
		d.kind = tokenEnd
	case jsonPunctuation[c] != "":
		token(jsonPunctuation[c], 1, nil)
	case c == '"':
		d.scanString()
	case strings.HasPrefix(rest, "true"):
		token("T_BOOLEAN", len("true"), lua.LTrue)
	case strings.HasPrefix(rest, "false"):
		token("T_BOOLEAN", len("false"), lua.LFalse)
	case strings.HasPrefix(rest, "null"):
		token("T_NULL", len("null"), d.null)
	default:
		size := strings.IndexAny(rest, ",:]}[{\" \t\n\r")
		if size < 0 {
			size = len(rest)
		}
		if n, ok := d.toNumber(lua.LString(rest[:size])); ok && c != '.' {
			token("T_NUMBER", size, lua.LNumber(n))
		} else if isDigit(c) || c == '-' || c == '+' {
			d.kind = "invalid number"
		} else {
			d.kind = "invalid token"
		}
	}
}

// quotedLength returns the bytes before the first quote that is not escaped.
func quotedLength(s string) (n int) {
	for ; n < len(s) && s[n] != '"'; n++ {
		if s[n] == '\\' {
			n++
		}
	}
	return n
}

func (d *jsonDecoder) scanString() {
	b := d.newBuffer()
	b.reserve(quotedLength(d.text[d.start+1:]))
	for i := d.start + 1; ; {
		n := strings.IndexAny(d.text[i:], `"\`)
		if n < 0 {
			d.kind, d.start = "unexpected end of string", len(d.text)
			return
		}
		b.write(d.text[i : i+n])
		if i += n; d.text[i] == '"' {
			d.kind, d.position, d.literal = tokenString, i+1, b.value()
			return
		}
		text, size := unescapeJSON(d.text[i:])
		if size == 0 {
			d.kind, d.start = "invalid escape code", i
			if byteAt(d.text, i+1) == 'u' {
				d.kind = "invalid unicode escape code"
			}
			return
		}
		d.step(1)
		b.write(text)
		i += size
	}
}

// unescapeJSON decodes the escape at the start of s. The size is zero if it is invalid.
func unescapeJSON(s string) (text string, size int) {
	if i := strings.IndexByte(`"\/bfnrt`, byteAt(s, 1)); i >= 0 {
		return "\"\\/\b\f\n\r\t"[i : i+1], 2
	}
	const unitSize = len(`\u0000`)
	unit := func(s string) rune {
		if len(s) >= unitSize && strings.HasPrefix(s, `\u`) {
			if n, err := strconv.ParseUint(s[2:unitSize], 16, 16); err == nil {
				return rune(n)
			}
		}
		return -1
	}
	r := unit(s)
	if r < 0 {
		return "", 0
	}
	if !utf16.IsSurrogate(r) {
		return string(r), unitSize
	}
	if r = utf16.DecodeRune(r, unit(s[unitSize:])); r == unicode.ReplacementChar {
		return "", 0
	}
	return string(r), 2 * unitSize
}
