package redisnum

import (
	"bytes"
	"errors"
	"math"
	"strconv"
	"strings"
)

// ParseInt accepts only the canonical decimal form of a 64-bit integer.
func ParseInt(b []byte) (int64, bool) {
	digits := bytes.TrimPrefix(b, []byte("-"))
	if len(digits) == 0 || len(digits) > 19 || digits[0] == '+' || digits[0] == '0' && len(b) > 1 {
		return 0, false
	}
	n, err := strconv.ParseInt(string(b), 10, 64)
	return n, err == nil
}

// ParseDouble parses a score. It refuses NaN, and numbers that overflow or underflow to zero.
func ParseDouble(b []byte) (float64, bool) {
	f, err := strtod(string(b))
	if f == 0 && err == nil && len(b) > 1 {
		exact := ParseLongDouble(b)
		return f, exact != nil && exact.Sign() == 0
	}
	return f, err == nil
}

// ParseLimit parses the limit of a range of scores. Unlike a score, it may be empty, begin with spaces or
// be out of range.
func ParseLimit(b []byte) (float64, bool) {
	text, _, _ := strings.Cut(string(b), "\x00") // Redis reads it as a C string
	f, err := strtod(strings.TrimLeft(text, " \t\n\v\f\r"))
	return f, err == nil || text == "" || errors.Is(err, strconv.ErrRange)
}

// strtod bridges the differences between the syntax of Go and that of C.
func strtod(s string) (float64, error) {
	if strings.ContainsAny(s, "xX") && !strings.ContainsAny(s, "pP") {
		s += "p0"
	}
	f, err := strconv.ParseFloat(s, 64)
	if math.IsNaN(f) || strings.Contains(s, "_") {
		return 0, strconv.ErrSyntax
	}
	return f, err
}

// FormatDouble formats a score with up to 17 significant digits.
func FormatDouble(f float64) []byte {
	switch {
	case math.IsInf(f, 1):
		return []byte("inf")
	case math.IsInf(f, -1):
		return []byte("-inf")
	}
	return strconv.AppendFloat(nil, f, 'g', 17, 64)
}
