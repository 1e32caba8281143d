package rangecheck

import (
	"math"
	"slices"
	"time"

	"github.com/ringfort/ringfort/raftstore/state/replica"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
	"github.com/ringfort/ringfort/shardmap"
)

// This file finds the versions up to which later reads of kept snapshots must be checked (docs/design/snapshots.md).

const (
	// maxWindowWait is short, because the reader may be holding writers meanwhile.
	maxWindowWait = 250 * time.Millisecond
	unbounded     = math.MaxUint64
)

// windowEnd returns a version that follows the writes of some locks, or unbounded.
func windowEnd(r Current, writers []*locks.Lock, deadline time.Time) uint64 {
	if awaitLocks(r, writers, deadline) != nil {
		return unbounded
	}
	tail, err := tailOf(r)
	if err != nil {
		return unbounded
	}
	return tail.UpTo()
}

// window returns the Until for later checks, or nil if there is none.
func (r *Result) window() []replica.ArcVersion {
	if r.Verdict != Unchanged || slices.ContainsFunc(r.checked, func(v replica.ArcVersion) bool { return v.Version == unbounded }) {
		return nil
	}
	return sortedBySlot(r.checked)
}

func sortedBySlot(versions []replica.ArcVersion) []replica.ArcVersion {
	return slices.SortedFunc(slices.Values(versions), func(a, b replica.ArcVersion) int { return int(a.Arc.From) - int(b.Arc.From) })
}

// untilIn returns the highest version that Until has for some slots, or unbounded if it lacks one of them.
func (r *Request) untilIn(slots shardmap.Arc) (version uint64) {
	first, _ := slices.BinarySearchFunc(r.Until, slots.From+1, func(v replica.ArcVersion, end shardmap.Slot) int { return int(v.Arc.To) - int(end) })
	for _, v := range r.Until[first:] {
		if !v.Arc.Contains(slots.From) {
			break
		}
		version, slots.From = max(version, v.Version), v.Arc.To
		if slots.From >= slots.To {
			return version
		}
	}
	return unbounded
}
