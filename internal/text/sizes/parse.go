package sizes

import (
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
)

// Bytes is a type that holds a size.
type Bytes interface{ int | int64 | uint64 }

// Parse returns the bytes of a size. It refuses one that T cannot hold.
func Parse[T Bytes](text string) (T, error) {
	return parse[T](text, text, "100MB or 1.5GiB")
}

// ParseRate returns the bytes per second of a size, which may end in /s.
func ParseRate[T Bytes](text string) (T, error) {
	return parse[T](text, strings.TrimSuffix(text, "/s"), "32MiB or 100MB/s")
}

// parse reads size, which is part of the text that its errors quote.
func parse[T Bytes](text, size, examples string) (T, error) {
	n, err := humanize.ParseBytes(strings.TrimPrefix(strings.TrimSpace(size), "+"))
	switch {
	case err != nil || T(n) < 0 || uint64(T(n)) != n:
		return 0, fmt.Errorf("%q is not a size such as %s", text, examples)
	case strings.Contains(size, ","): // 1,5GiB would be 15GiB
		return 0, fmt.Errorf("%q has a comma; write thousands without one and a fraction with a point, as in 1500MB or 1.5GiB", text)
	case n == 0 && strings.ContainsAny(size, "123456789"): // 0 would turn a limit off
		return 0, fmt.Errorf("%q is less than a byte; add a unit, as in 0.5GiB", text)
	}
	return T(n), nil
}
