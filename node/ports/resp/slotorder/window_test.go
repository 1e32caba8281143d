package slotorder

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

const pageKeys = 1024

// slot counts how often it is read.
type slot struct {
	names []string
	reads int
}

func newSlot(keys, keyBytes int) *slot {
	s := new(slot)
	for i := range keys {
		s.names = append(s.names, fmt.Sprintf("%08d", i)+strings.Repeat(".", keyBytes-8))
	}
	return s
}

func (s *slot) read(t *testing.T, from uint64) Window {
	t.Helper()
	s.reads++
	w, err := Read(func(yield func(string, error) bool) {
		for _, name := range s.names {
			if !yield(name, nil) {
				return
			}
		}
	}, from, pageKeys)
	if err != nil || w.bytes > windowBytes && len(w.keys) > pageKeys {
		t.Fatalf("a window has %d keys and %d bytes: %v", len(w.keys), w.bytes, err)
	}
	return w
}

func TestPagesReturnEveryKeyOnce(t *testing.T) {
	for name, tc := range map[string]struct {
		keys, keyBytes int
		forgets        bool // every other page is asked of a node without the window
		maxReads       int
	}{
		"empty":                {0, 8, false, 1},
		"one window":           {60_000, 32, false, 1},
		"several windows":      {40_000, 256, false, 3},
		"a page fills it":      {3000, 4096, false, 3},
		"on alternating nodes": {10_000, 32, true, 6},
	} {
		t.Run(name, func(t *testing.T) {
			s, random := newSlot(tc.keys, tc.keyBytes), rand.New(rand.NewPCG(1, 2))
			var got []string
			var w Window
			for page, n := (Page{}), 0; page.Next < End; n++ {
				if !page.Continues || tc.forgets && n%2 == 0 {
					w = s.read(t, page.Next)
				}
				if page = w.NextPage(random); len(page.Keys) > pageKeys {
					t.Fatalf("a page has %d keys", len(page.Keys))
				}
				got = append(got, page.Keys...)
			}
			if slices.Sort(got); !slices.Equal(got, s.names) || s.reads > tc.maxReads {
				t.Errorf("got %d of %d keys in %d reads of the slot, want at most %d reads", len(got), tc.keys, s.reads, tc.maxReads)
			}
		})
	}
}

func TestAPageEndsBetweenRanks(t *testing.T) {
	w := Window{end: End, pageKeys: 2, keys: []key{{"a", 1}, {"b", 1}, {"c", 1}, {"d", 2}, {"e", 3}, {"f", 3}}}
	for _, want := range []Page{{Keys: []string{"a", "b", "c"}, Next: 2}, {Keys: []string{"d"}, Next: 3}, {Keys: []string{"e", "f"}, Next: End}} {
		if got := w.NextPage(rand.New(rand.NewPCG(1, 2))); !slices.Equal(got.Keys, want.Keys) || got.Next != want.Next || got.Continues {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestTheCacheIsBounded(t *testing.T) {
	var c Cache
	now := time.Unix(0, 0)
	for rank := range uint64(cacheWindows + 1) {
		c.Put(Position{Rank: rank}, Window{end: rank}, now)
	}
	if _, found := c.Take(Position{Rank: 0}, now); found {
		t.Error("the oldest window was not evicted")
	}
	if w, found := c.Take(Position{Rank: 1}, now); !found || w.end != 1 {
		t.Errorf("got %+v, %t for the second window", w, found)
	}
	if _, found := c.Take(Position{Rank: 2}, now.Add(keepFor+1)); found {
		t.Error("a window did not expire")
	}
}
