package spelling

import (
	"strings"
	"testing"
)

func TestSlips(t *testing.T) {
	for pair, want := range map[string]int{
		" ": 0, "a a": 0, " abc": 3, "abc ": 3, "levle level": 1, "gte get": 1, "gte ttl": 2, "kitten sitting": 3, "ab ba": 1, "endpoint endpoints": 1,
	} {
		a, b, _ := strings.Cut(pair, " ")
		if got := Slips(a, b); got != want || Slips(b, a) != want {
			t.Errorf("%q and %q: %d slips, want %d", a, b, got, want)
		}
	}
}

func TestNearest(t *testing.T) {
	names := []string{"ttl", "get", "delete-range", "level", "lever", "get"}
	for word, want := range map[string]string{
		"gte": "get", "levle": "level lever", "delete": "delete-range", "x": "", "xyzzy": "", "GET": "get",
	} {
		if got := strings.Join(Nearest(word, names), " "); got != want {
			t.Errorf("%q: %q, want %q", word, got, want)
		}
	}
}

func TestFirst(t *testing.T) {
	for names, want := range map[string]string{
		"": "", "1": "1", "1 2 3 4 5 6 7 8 9": "1, 2, 3, 4, 5, 6, 7, 8, 9", "1 2 3 4 5 6 7 8 9 10": "1, 2, 3, 4, 5, 6, 7, 8 and 2 more",
	} {
		if got := First(strings.Fields(names)); got != want {
			t.Errorf("%q: %q, want %q", names, got, want)
		}
	}
}
