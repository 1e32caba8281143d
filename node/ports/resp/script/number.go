package script

import (
	"errors"
	"math"
	"strconv"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

const (
	whitespace = " \t\n\v\f\r"
	// The significant digits of a number as a Lua string, and as the argument of a command.
	luaDigits     = 14
	commandDigits = 17
	// conversionSteps is the cost of converting between a number and a string.
	conversionSteps = 8
)

// toString converts a string or a number to a string.
func (m *meter) toString(v lua.LValue) (string, bool) {
	switch v := v.(type) {
	case lua.LString:
		return string(v), true
	case lua.LNumber:
		m.step(conversionSteps)
		return formatNumber(float64(v), luaDigits), true
	}
	return "", false
}

// toNumber converts a number or a numeric string to a number.
func (m *meter) toNumber(v lua.LValue) (float64, bool) {
	switch v := v.(type) {
	case lua.LNumber:
		return float64(v), true
	case lua.LString:
		m.step(conversionSteps + len(v))
		return parseNumber(string(v))
	}
	return 0, false
}

// formatNumber formats n as C's %.*g does.
func formatNumber(n float64, digits int) string {
	sign := ""
	if math.Signbit(n) {
		sign = "-"
	}
	switch {
	case math.IsNaN(n):
		return sign + "nan"
	case math.IsInf(n, 0):
		return sign + "inf"
	}
	return strconv.FormatFloat(n, 'g', digits, 64)
}

// parseNumber accepts what C's strtod does, with white space around it.
func parseNumber(s string) (float64, bool) {
	s = strings.Trim(s, whitespace)
	if strings.Contains(s, "_") {
		return 0, false
	}
	if strings.ContainsAny(s, "xX") && !strings.ContainsAny(s, "pP") {
		s += "p0" // Go requires an exponent on a hexadecimal number
	}
	n, err := strconv.ParseFloat(s, 64)
	return n, err == nil || errors.Is(err, strconv.ErrRange)
}

// toInt64 truncates n. Out of range, it gives on every processor what Redis gives on x86-64.
func toInt64(n float64) int64 {
	if n >= -(1<<63) && n < 1<<63 {
		return int64(n)
	}
	return math.MinInt64
}
