// Package spelling puts names into messages: the one that was meant by a name that does not
// exist, and the first of many.
package spelling

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Nearest returns those names that word may be a slip of, the likeliest first, each once.
func Nearest(word string, names []string) []string {
	type guess struct {
		name  string
		slips int
	}
	var guesses []guess
	for _, name := range names {
		slips := Slips(strings.ToLower(word), strings.ToLower(name))
		part := strings.HasPrefix(name, word) || len(word) >= 3 && strings.HasSuffix(name, word)
		if slips <= min(2, len(word)/2) || part {
			guesses = append(guesses, guess{name, slips})
		}
	}
	slices.SortStableFunc(guesses, func(a, b guess) int { return cmp.Compare(a.slips, b.slips) })
	var nearest []string
	for _, g := range guesses {
		if !slices.Contains(nearest, g.name) {
			nearest = append(nearest, g.name)
		}
	}
	return nearest
}

// Slips is the number of letters to insert, delete, replace, or swap with the next one,
// that make one word of the other.
func Slips(a, b string) int {
	before, row := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		next := make([]int, len(b)+1)
		next[0] = i + 1
		for j := range len(b) {
			replaced := row[j]
			if a[i] != b[j] {
				replaced++
			}
			next[j+1] = min(replaced, row[j+1]+1, next[j]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				next[j+1] = min(next[j+1], before[j-1]+1)
			}
		}
		before, row = row, next
	}
	return row[len(b)]
}

// named is how many names a message has at most.
const named = 8

// First is the first names, and how many more there are.
func First(names []string) string {
	if more := len(names) - named; more > 1 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:named], ", "), more)
	}
	return strings.Join(names, ", ")
}
