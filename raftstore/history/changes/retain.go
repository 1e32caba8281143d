package changes

import "sync/atomic"

// Retain makes the buffer keep the entries that this reader has yet to take, beyond its share, until
// release is called. The excess is borrowed from reserve, which counts the free bytes that all
// buffers of a node share. When it runs out, entries are dropped as usual: writers never wait.
func (rd *Reader) Retain(reserve *atomic.Int64) (release func()) {
	b := rd.buffer
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.waiting == nil {
		b.mu.waiting, b.mu.reserve = make(map[uint64]int), reserve
	}
	rd.retains = true
	b.mu.waiting[rd.next]++
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		rd.retains = false
		b.leaveLocked(rd.next)
	}
}

// Clear forgets the entries that no retaining reader has yet to take.
func (b *Buffer) Clear() {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := 0
	for n < len(b.mu.entries) && b.mu.waiting[b.mu.first+uint64(n)] == 0 {
		n++
	}
	b.forgetLocked(n)
}

// movedLocked records that a retaining reader has moved on from an entry.
func (rd *Reader) movedLocked(from uint64) {
	if rd.retains && rd.next != from {
		rd.buffer.mu.waiting[rd.next]++
		rd.buffer.leaveLocked(from)
	}
}

func (b *Buffer) leaveLocked(entry uint64) {
	if b.mu.waiting[entry]--; b.mu.waiting[entry] == 0 {
		delete(b.mu.waiting, entry)
	}
	b.trimLocked()
}

// borrowLocked sets the number of bytes borrowed from the reserve, unless too few are free.
func (b *Buffer) borrowLocked(total int64) bool {
	for more := total - b.mu.borrowed; more != 0; {
		free := b.mu.reserve.Load()
		if more > free {
			return false
		}
		if b.mu.reserve.CompareAndSwap(free, free-more) {
			break
		}
	}
	b.mu.borrowed = total
	return true
}
