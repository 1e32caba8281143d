package groups

import (
	"errors"
	"fmt"
	"maps"
	"sync"
)

// maxViolations keeps a report readable.
const maxViolations = 10

type entryID struct{ stream, id string }

// entry is what clients know about one.
type entry struct {
	value     string
	wasNew    bool  // a read of new entries has returned it
	acks      int   // that were sent
	confirmed bool  // one of them has returned 1
	ackedAt   int64 // the tick at which one had returned, or 0
}

// ledger is safe for concurrent use.
type ledger struct {
	mu         sync.Mutex
	ticks      int64
	entries    map[entryID]*entry
	ids        map[string]entryID // by value
	counts     map[string]int
	violations []error
}

func newLedger() *ledger {
	return &ledger{entries: make(map[entryID]*entry), ids: make(map[string]entryID), counts: make(map[string]int)}
}

// tick returns increasing numbers, which order calls and make values unique.
func (l *ledger) tick() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ticks++
	return l.ticks
}

func (l *ledger) count(what string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.counts[what]++
}

// Counts returns the number of entries that were Added, and of those delivered in each of the Ways. It also
// has the calls that failed.
func (l *ledger) Counts() map[string]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.counts)
}

func (l *ledger) violate(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.requireLocked(false, format, args...)
}

func (l *ledger) requireLocked(holds bool, format string, args ...any) {
	if !holds && len(l.violations) < maxViolations {
		l.violations = append(l.violations, fmt.Errorf(format, args...))
	}
}

func (l *ledger) entryLocked(id entryID, value string) *entry {
	e := l.entries[id]
	if e == nil {
		other, repeated := l.ids[value]
		l.requireLocked(!repeated, "the value %s was added as both %v and %v", value, other, id)
		e = &entry{value: value}
		l.entries[id], l.ids[value] = e, id
	}
	l.requireLocked(e.value == value, "%v has the values %s and %s", id, e.value, value)
	return e
}

func (l *ledger) added(id entryID, value string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entryLocked(id, value)
	l.counts[Added]++
}

// delivered notes an entry in the reply to a call that began at a tick.
func (l *ledger) delivered(id entryID, value string, asNew bool, began int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entryLocked(id, value)
	l.requireLocked(!asNew || !e.wasNew, "%v was delivered twice as a new entry", id)
	l.requireLocked(e.ackedAt == 0 || began <= e.ackedAt, "%v was delivered after it had been acknowledged", id)
	e.wasNew = e.wasNew || asNew
}

// handled precedes an XACK.
func (l *ledger) handled(id entryID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entries[id].acks++
}

func (l *ledger) acknowledged(id entryID, wasPending bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entries[id]
	l.requireLocked(!wasPending || !e.confirmed, "%v was acknowledged twice", id)
	l.requireLocked(wasPending || e.acks > 1, "%v was delivered, but was not pending", id)
	e.confirmed = e.confirmed || wasPending
	if e.ackedAt == 0 {
		e.ackedAt = l.ticks
	}
}

// verdict is for a group without new or pending entries.
func (l *ledger) verdict() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, e := range l.entries {
		l.requireLocked(e.acks > 0, "%v was lost", id)
	}
	return errors.Join(l.violations...)
}
