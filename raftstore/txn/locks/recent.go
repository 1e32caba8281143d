package locks

import (
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ringfort/ringfort/raftstore/state"
)

// recentLocks is how many of the latest exclusive locks a table remembers, even after their release.
const recentLocks = 256

// Taken counts the exclusive locks that the table has ever had. Each is counted once Writers can find it.
func (t *Table) Taken() uint64 { return t.taken.Load() }

// TakenSince reports whether any of the keys may have been locked exclusively since a result of Taken.
func (t *Table) TakenSince(taken uint64, keys [][]byte) bool {
	if t.Taken() == taken {
		return false
	}
	t.mu.Lock()
	recent, now := t.recent, t.Taken()
	t.mu.Unlock()
	return now-taken > recentLocks || slices.ContainsFunc(keys, func(key []byte) bool {
		hash := xxhash.Sum64(key)
		for n := taken; n < now; n++ {
			if recent[n%recentLocks] == hash {
				return true
			}
		}
		return false
	})
}

// noteTaken must follow noteBusy, under the table's mutex.
func (t *Table) noteTaken(intents []*state.Intent) {
	n := t.Taken()
	for _, intent := range intents {
		if intent.Flush != nil { // it may have any key
			n += recentLocks + 1
		}
		for key, exclusive := range intent.Claims() {
			if exclusive {
				t.recent[n%recentLocks] = xxhash.Sum64(key)
				n++
			}
		}
	}
	t.taken.Store(n)
}
