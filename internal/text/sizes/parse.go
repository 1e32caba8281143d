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
	n, err := humanize.ParseBytes(strings.TrimPrefix(strings.TrimSpace(text), "+"))
	if err != nil || T(n) < 0 || uint64(T(n)) != n {
		return 0, fmt.Errorf("%q is not a size such as 100MB or 1.5GiB", text)
	}
	return T(n), nil
}

// ParseRate returns the bytes per second of a size, which may end in /s.
func ParseRate[T Bytes](text string) (T, error) {
	n, err := Parse[T](strings.TrimSuffix(text, "/s"))
	if err != nil {
		return 0, fmt.Errorf("%q is not a size such as 32MiB or 100MB/s", text)
	}
	return n, nil
}
