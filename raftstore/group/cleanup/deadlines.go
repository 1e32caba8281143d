package cleanup

import (
	"container/heap"
	"math"
	"sync"

	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// deadlines has one time for each slot, before which none of its keys expires. It may be earlier than
// the first entry of the slot's expiration index, but never later.
type deadlines struct {
	mu     sync.Mutex
	at     map[shardmap.Slot]slotDeadlines
	byTime slotHeap // an item is outdated unless it has its slot's queued time
}

// slotDeadlines keeps one early write apart from the others. Most short TTLs, such as those of claims, are
// replaced long before they are due, and the slot's index then need not be read at that time.
type slotDeadlines struct {
	early, version uint64 // the deadline and the version of that write
	others         uint64 // no other deadline is earlier
	queued         uint64 // no later than either
}

const never = math.MaxUint64

// dueSlot is a slot and the shard time from which it may need cleanup.
type dueSlot struct {
	slot shardmap.Slot
	due  uint64
}

// note records that any number of the slot's keys may have this deadline or later ones.
func (d *deadlines) note(slot shardmap.Slot, deadline uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.getLocked(slot)
	s.others = min(s.others, deadline)
	d.setLocked(slot, s)
}

// noteWrite records that a write has given one key of the slot this deadline.
func (d *deadlines) noteWrite(slot shardmap.Slot, deadline, version uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.getLocked(slot)
	s.others = min(s.others, max(s.early, deadline))
	if deadline < s.early {
		s.early, s.version = deadline, version
	}
	d.setLocked(slot, s)
}

// cancel forgets a write, if it is the one that was kept apart.
func (d *deadlines) cancel(c state.CanceledDeadline) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s := d.getLocked(c.Slot); s.early == c.Time && s.version == c.Version {
		s.early = never
		d.setLocked(c.Slot, s)
	}
}

func (d *deadlines) getLocked(slot shardmap.Slot) slotDeadlines {
	if s, ok := d.at[slot]; ok {
		return s
	}
	return slotDeadlines{early: never, others: never, queued: never}
}

// setLocked queues the slot again only for an earlier time. A later one is left to take.
func (d *deadlines) setLocked(slot shardmap.Slot, s slotDeadlines) {
	if d.at == nil {
		d.at = make(map[shardmap.Slot]slotDeadlines)
	}
	if first := min(s.early, s.others); first < s.queued {
		s.queued = first
		heap.Push(&d.byTime, dueSlot{slot, first})
	}
	d.at[slot] = s
	d.trimLocked()
}

// trimLocked drops the outdated items when they are most of all.
func (d *deadlines) trimLocked() {
	if len(d.byTime) <= 2*len(d.at)+16 {
		return
	}
	d.byTime = d.byTime[:0]
	for slot, s := range d.at {
		d.byTime = append(d.byTime, dueSlot{slot, s.queued})
	}
	heap.Init(&d.byTime)
}

// has reports whether the slot's index may have entries.
func (d *deadlines) has(slot shardmap.Slot) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.getLocked(slot).queued != never
}

// anyDue reports whether take may find a slot.
func (d *deadlines) anyDue(now uint64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.byTime) > 0 && d.byTime[0].due <= now
}

// take removes the most overdue slot, if there is one. The caller reads its index and notes what is left.
func (d *deadlines) take(now uint64) (dueSlot, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for len(d.byTime) > 0 && d.byTime[0].due <= now {
		first := heap.Pop(&d.byTime).(dueSlot)
		s := d.getLocked(first.slot)
		if s.queued != first.due {
			continue
		}
		due := min(s.early, s.others)
		if due != first.due && due != never { // its time was canceled
			s.queued = never
			d.setLocked(first.slot, s)
			continue
		}
		delete(d.at, first.slot)
		d.trimLocked()
		if due != never {
			return first, true
		}
	}
	return dueSlot{}, false
}

type slotHeap []dueSlot

func (h slotHeap) Len() int           { return len(h) }
func (h slotHeap) Less(i, j int) bool { return h[i].due < h[j].due }
func (h slotHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *slotHeap) Push(x any)        { *h = append(*h, x.(dueSlot)) }
func (h *slotHeap) Pop() any {
	old := *h
	last := old[len(old)-1]
	*h = old[:len(old)-1]
	return last
}
