package counttree

import (
	"bytes"
	"encoding/binary"
	"math"
	"sort"
)

// A page splits beyond maxEntries. With long keys, it splits beyond maxKeyBytes if both halves get
// minEntries. Pages are small, because a change rewrites one on each level.
const (
	maxEntries  = 64
	minEntries  = 8
	maxKeyBytes = 2 << 10
)

// entry is a segment in a leaf, and otherwise the sum of a child's entries.
type entry struct {
	from  []byte
	count int64
	child PageID // 0 in a leaf
}

type page struct {
	id      PageID
	entries []entry
	stored  []byte // the encoding in the store, nil for a new page
	changed bool
}

// search returns the last entry that begins at or below a key, or else the first.
func (p *page) search(key []byte) int {
	above := sort.Search(len(p.entries), func(i int) bool { return bytes.Compare(p.entries[i].from, key) > 0 })
	return max(above-1, 0)
}

// summary returns the entry that the parent has for a page that is not empty.
func (p *page) summary() entry { return entry{p.entries[0].from, sum(p.entries), p.id} }

func sum(entries []entry) (count int64) {
	for i := range entries {
		count += entries[i].count
	}
	return count
}

func (p *page) overflows() bool {
	size := 0
	for i := range p.entries {
		size += len(p.entries[i].from)
	}
	return len(p.entries) > maxEntries || size > maxKeyBytes && len(p.entries) >= 2*minEntries
}

// encode returns the number of entries, and for each its count, its child, and its key after the length.
// All numbers are uvarints.
func (p *page) encode() []byte {
	b := binary.AppendUvarint(make([]byte, 0, len(p.stored)), uint64(len(p.entries)))
	for _, e := range p.entries {
		b = binary.AppendUvarint(b, uint64(e.count))
		b = binary.AppendUvarint(b, uint64(e.child))
		b = append(binary.AppendUvarint(b, uint64(len(e.from))), e.from...)
	}
	return b
}

// decodeEntries is the inverse of encode. The entries alias b. A malformed page has none.
func decodeEntries(b []byte) []entry {
	valid := true
	number := func(limit int64) int64 {
		n, size := binary.Uvarint(b)
		if size <= 0 || n > uint64(limit) {
			valid = false
			return 0
		}
		b = b[size:]
		return int64(n)
	}
	entries := make([]entry, number(maxEntries))
	for i := range entries {
		count, child, length := number(math.MaxInt64), number(math.MaxInt64), number(math.MaxInt64)
		if !valid || count == 0 || length > int64(len(b)) {
			return nil
		}
		entries[i], b = entry{b[:length:length], count, PageID(child)}, b[length:]
	}
	if len(b) > 0 {
		return nil
	}
	return entries
}
