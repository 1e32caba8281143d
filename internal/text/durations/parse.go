package durations

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

var hoursPer = map[byte]int64{'d': 24, 'w': 7 * 24}

// Parse extends time.ParseDuration with a leading whole number of days or weeks, as in 7d12h or 2w.
func Parse(text string) (time.Duration, error) { return time.ParseDuration(InGoSyntax(text)) }

// InGoSyntax rewrites leading days or weeks as hours, and returns any other text unchanged.
func InGoSyntax(text string) string {
	unit := strings.IndexAny(text, "dw")
	if unit < 0 {
		return text
	}
	n, err := strconv.ParseInt(text[:unit], 10, 32)
	if err != nil {
		return text
	}
	converted := fmt.Sprintf("%dh%s", n*hoursPer[text[unit]], text[unit+1:])
	if n == 0 {
		converted = text[:unit] + "h" + text[unit+1:] // keeps the sign of -0d30m
	}
	if _, err := time.ParseDuration(converted); err != nil {
		return text // so that an error quotes what was typed
	}
	return converted
}

// ParseLifetime is Parse for the lifetime of a key or a certificate, where a bare number means seconds.
func ParseLifetime(text string) (time.Duration, error) {
	if strings.Trim(text, "+-.0123456789") == "" {
		text += "s"
	}
	return Parse(text)
}
