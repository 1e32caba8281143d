package changes

import (
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// removalBuckets trades the memory of each replica against how often one key's removal is taken for another's.
const removalBuckets = 256

// removals gives absent keys something like a version, so that a reader can tell that one has not come and gone.
type removals struct {
	knownAfter uint64
	last       [removalBuckets]uint64 // by slot
}

func (r *removals) note(changes []state.Change) {
	for i := range changes {
		if c := &changes[i]; c.Kind != state.ChangePut && c.Kind != state.ChangeDeadline {
			r.last[shardmap.SlotOf(c.Key)%removalBuckets] = c.Version
		}
	}
}

// AbsentSince takes a key that is absent at a version. It returns an earlier version from which the key has
// been absent, or 0 if it knows none.
func (b *Buffer) AbsentSince(key []byte, version uint64) uint64 {
	slot := shardmap.SlotOf(key)
	b.mu.Lock()
	defer b.mu.Unlock()
	since := max(b.mu.removals.knownAfter, b.mu.removals.last[slot%removalBuckets], 1)
	if version > b.mu.last || !b.Slots.Contains(slot) || since >= version {
		return 0
	}
	return since
}
