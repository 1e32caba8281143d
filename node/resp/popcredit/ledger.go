package popcredit

import (
	"bytes"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
)

const (
	// lifetime is how long the space that a pop has freed counts as available.
	lifetime = time.Minute
	// allowance is how much a write may add beyond the element, as for any move.
	allowance = 4 << 10
	// startBytes locate an element in its copy. A shorter one could be there by chance, and gets no credit.
	startBytes = 64
)

// Ledger has the last pop of each connection. The zero value is ready, and safe for concurrent use.
type Ledger struct {
	mu      sync.Mutex
	credits map[int64]*credit
}

// credit describes an element without its spaces, since workers decode and encode the JSON of a job.
type credit struct {
	user   string
	at     time.Time
	freed  int
	start  []byte
	length int
	hash   uint64
	spent  bool // the only field that changes
}

var space = []byte(" ")

// Note records that a connection has popped an element.
func (l *Ledger) Note(conn int64, user string, element []byte, now time.Time) {
	if len(element) < startBytes {
		return
	}
	c, hash := &credit{user: user, at: now, freed: len(element), start: make([]byte, 0, startBytes)}, xxhash.New()
	for word := range bytes.SplitSeq(element, space) {
		c.start = append(c.start, word[:min(len(word), startBytes-len(c.start))]...)
		c.length += len(word)
		_, _ = hash.Write(word) // it cannot fail
	}
	c.hash = hash.Sum64()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.credits == nil {
		l.credits = make(map[int64]*credit)
	}
	l.credits[conn] = c
}

// Spend reports whether a pop pays for a write of so many bytes in all, which stores a value.
func (l *Ledger) Spend(user string, value []byte, size int, now time.Time) bool {
	candidates := l.covering(user, size, now)
	if len(candidates) == 0 {
		return false
	}
	value = bytes.ReplaceAll(value, space, nil)
	for _, c := range candidates {
		if c.isIn(value) && l.markSpent(c) {
			return true
		}
	}
	return false
}

func (l *Ledger) covering(user string, size int, now time.Time) (found []*credit) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.credits {
		if c.user == user && now.Sub(c.at) < lifetime && startBytes <= c.length && c.length <= size && size <= c.freed+allowance {
			found = append(found, c)
		}
	}
	return found
}

func (c *credit) isIn(value []byte) bool {
	i := bytes.Index(value[:min(len(value), allowance)], c.start)
	return i >= 0 && len(value)-i >= c.length && xxhash.Sum64(value[i:][:c.length]) == c.hash
}

func (l *Ledger) markSpent(c *credit) (first bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first, c.spent = !c.spent, true
	return first
}

// Forget drops the credit of a connection, and reports whether it was spent.
func (l *Ledger) Forget(conn int64) (spent bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.credits[conn]
	delete(l.credits, conn)
	return c != nil && c.spent
}
