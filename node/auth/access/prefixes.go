package access

import (
	"slices"
	"strings"

	"github.com/ringfort/ringfort/internal/database"
)

// prefixes are in order, and none begins with another one. So the only one that a key can begin
// with is the last that is not behind it.
type prefixes []string

func compile(all []string) prefixes {
	var kept prefixes
	for _, p := range slices.Sorted(slices.Values(all)) {
		if n := len(kept); n == 0 || !strings.HasPrefix(p, kept[n-1]) {
			kept = append(kept, p)
		}
	}
	return kept
}

// of returns the prefix that a key begins with.
func (ps prefixes) of(key []byte) (prefix string, found bool) {
	low, high := 0, len(ps)
	for low < high {
		if middle := (low + high) / 2; ps[middle] <= string(key) {
			low = middle + 1
		} else {
			high = middle
		}
	}
	if low == 0 {
		return "", false
	}
	prefix = ps[low-1]
	return prefix, len(key) >= len(prefix) && string(key[:len(prefix)]) == prefix
}

// cover reports whether all keys of [from, to) begin with one of the prefixes. An empty to is
// no bound.
func (ps prefixes) cover(from, to []byte) bool {
	prefix, found := ps.of(from)
	if !found {
		return false
	}
	end := database.PrefixEnd(prefix)
	return end == "" || len(to) > 0 && string(to) <= end
}
