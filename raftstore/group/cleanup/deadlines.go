package cleanup

import (
	"container/heap"
	"sync"

	"github.com/ringfort/ringfort/shardmap"
)

// deadlines has one time for each slot, before which none of its keys expires. It may be earlier than
// the first entry of the slot's expiration index, but never later.
type deadlines struct {
	mu     sync.Mutex
	at     map[shardmap.Slot]uint64
	byTime slotHeap // an item is outdated unless at has the same time
}

// dueSlot is a slot and the shard time from which it may need cleanup.
type dueSlot struct {
	slot shardmap.Slot
	due  uint64
}

// note records that a key of the slot has this deadline.
func (d *deadlines) note(slot shardmap.Slot, deadline uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if old, ok := d.at[slot]; ok && old <= deadline {
		return
	}
	if d.at == nil {
		d.at = make(map[shardmap.Slot]uint64)
	}
	d.at[slot] = deadline
	heap.Push(&d.byTime, dueSlot{slot, deadline})
	d.trimLocked()
}

// trimLocked drops the outdated items when they are most of all.
func (d *deadlines) trimLocked() {
	if len(d.byTime) <= 2*len(d.at)+16 {
		return
	}
	d.byTime = d.byTime[:0]
	for s, at := range d.at {
		d.byTime = append(d.byTime, dueSlot{s, at})
	}
	heap.Init(&d.byTime)
}

// has reports whether the slot's index may have entries.
func (d *deadlines) has(slot shardmap.Slot) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.at[slot] != 0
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
		if d.at[first.slot] == first.due {
			delete(d.at, first.slot)
			d.trimLocked()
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
