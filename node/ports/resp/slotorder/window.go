package slotorder

import (
	"cmp"
	"iter"
	"math/rand/v2"
	"slices"

	"github.com/cespare/xxhash/v2"
)

const (
	// RankBits is the width of a rank.
	RankBits = 39
	// End is the position after the last key of a slot.
	End uint64 = 1 << RankBits

	// windowBytes is what a window holds at most, unless one page is larger.
	windowBytes = 4 << 20
	// keyOverhead is what a key costs in a window beside its bytes.
	keyOverhead = 32
	// minChoices is how many cursors there must be to draw from for one to identify an iteration.
	minChoices = 1 << 12
)

type key struct {
	name string
	rank uint64
}

func rankOf(name string) uint64 { return xxhash.Sum64String(name) >> (64 - RankBits) }

// Window is the keys of a slot from some rank on, as they were when it was read.
type Window struct {
	keys     []key  // in the order of their ranks
	end      uint64 // the window has all keys below this rank
	bytes    int
	pageKeys int
}

// Read returns the first window of a slot's keys from a rank on, to be cut into pages of pageKeys.
func Read(slot iter.Seq2[string, error], from uint64, pageKeys int) (Window, error) {
	w := Window{end: End, pageKeys: pageKeys}
	for name, err := range slot {
		if err != nil {
			return Window{}, err
		}
		if rank := rankOf(name); from <= rank && rank < w.end {
			w.keys, w.bytes = append(w.keys, key{name, rank}), w.bytes+len(name)+keyOverhead
			if w.bytes >= 2*windowBytes && len(w.keys) >= 2*pageKeys {
				w.trim()
			}
		}
	}
	w.trim()
	return w, nil
}

// trim sorts the keys and drops those that do not fit.
func (w *Window) trim() {
	slices.SortFunc(w.keys, func(a, b key) int { return cmp.Compare(a.rank, b.rank) })
	fit := len(w.keys)
	for bytes := w.bytes; bytes > windowBytes && fit > w.pageKeys; fit-- {
		bytes -= len(w.keys[fit-1].name) + keyOverhead
	}
	if fit = w.border(fit); fit == len(w.keys) {
		return
	}
	w.end = w.keys[fit].rank
	for _, k := range w.keys[fit:] {
		w.bytes -= len(k.name) + keyOverhead
	}
	w.keys = slices.Clone(w.keys[:fit])
}

// border returns the nearest position at or before n that separates two ranks. If the first keys all
// have one rank, it returns the position after them.
func (w *Window) border(n int) int {
	if n >= len(w.keys) {
		return len(w.keys)
	}
	byRank := func(k key, rank uint64) int { return cmp.Compare(k.rank, rank) }
	i, _ := slices.BinarySearchFunc(w.keys, max(w.keys[n].rank, w.keys[0].rank+1), byRank)
	return i
}

// Page is the keys of one reply, and the rank at which the next one begins.
type Page struct {
	Keys []string
	Next uint64
	// Continues reports whether the rest of the window may serve the page at Next.
	Continues bool
}

// NextPage takes the first page out of the window.
func (w *Window) NextPage(random *rand.Rand) Page {
	n := w.border(w.pageKeys)
	page := Page{Next: w.end}
	for _, k := range w.keys[:n] {
		page.Keys = append(page.Keys, k.name)
	}
	if n < len(w.keys) {
		choices := w.keys[n].rank - w.keys[n-1].rank
		page.Next, page.Continues = w.keys[n].rank-random.Uint64N(choices), choices >= minChoices
	}
	w.keys = w.keys[n:]
	return page
}
