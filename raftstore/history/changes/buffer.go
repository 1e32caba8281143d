// Package changes keeps the newest changes of a shard's replica in memory, for those
// who watch it. Package raftstore appends what it applies.
package changes

import (
	"cmp"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/ringfort/ringfort/internal/kverr"
	"github.com/ringfort/ringfort/internal/txnsize"
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// Buffer is the newest changes of one replica. The apply loop appends and never waits
// for anybody; readers take what they have not had and are told when it is gone. Safe
// for concurrent use.
//
// An Entry in it is one log entry with changes, so what one version did stays together.
// Keys and values are those of the log entry: nobody reuses their memory (the proposer
// allocates it, a follower's comes out of its own message, and the log store shares what
// it caches and copies what it reads), so an Entry keeps that data and is charged with it.
//
// P6: between floor and last nothing is missing. Whoever is below floor is told so.
type Buffer struct {
	// Slots are those whose changes it has. Who makes a buffer sets them, and a shard whose
	// slots change gets another one.
	Slots shardmap.Arc
	// Seams are the merges in its history. They never change, and are not saved with it.
	Seams []state.Seam

	share *atomic.Int64 // bytes that it may hold beside its newest entry

	mu struct {
		sync.Mutex
		entries []Entry
		first   uint64 // number of entries[0]; numbers rise by one and are not used again
		bytes   int64
		floor   uint64        // changes up to this version are not remembered
		last    uint64        // all changes up to this version have been appended
		why     error         // nothing more will come
		rest    error         // likewise, but what is here is still given out
		wake    chan struct{} // closed when something does; nil while nobody waits

		// The latest entry with very many changes does not count toward the share. It could otherwise
		// displace all others, and be displaced by the next, before any watcher has seen them.
		bulk      uint64 // its number
		bulkBytes int64

		preserved bool // see Preserve
		removals  removals

		// See Reader.Retain.
		waiting  map[uint64]int // how many retaining readers take each entry next
		reserve  *atomic.Int64
		borrowed int64
	}
}

// Entry is the changes of one log entry, in the order of their versions, and shared by
// all who read it.
type Entry struct {
	Changes []state.Change
	bytes   int64
}

const entryOverhead = 64

// An entry above bulkEntryBytes counts as a large transaction, since it would displace the whole history.
const bulkEntryBytes = 4 << 20

// NewEntry keeps a log entry's changes. data is the log entry's.
func NewEntry(changes []state.Change, data []byte) Entry {
	held, previous := 0, 0
	for i := range changes {
		held += len(changes[i].Key) + len(changes[i].Value)
		previous += changes[i].PreviousBytes()
	}
	size := int64(max(held, len(data))+previous) + int64(len(changes))*int64(unsafe.Sizeof(state.Change{})) + entryOverhead
	return Entry{slices.Clone(changes), size}
}

// Bytes is the memory that the entry holds.
func (e *Entry) Bytes() int64 { return e.bytes }

func (e *Entry) last() uint64 { return e.Changes[len(e.Changes)-1].Version }

// New returns a buffer for what comes after version floor. It holds share bytes at most
// beside its newest entry and its latest large transaction.
func New(share *atomic.Int64, floor uint64) *Buffer {
	b := &Buffer{share: share}
	b.mu.floor, b.mu.last = floor, floor
	b.mu.removals.knownAfter = floor
	return b
}

// Append adds what a batch of entries did; last is the shard's last version after it.
func (b *Buffer) Append(entries []Entry, last uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.why != nil && !b.mu.preserved {
		return
	}
	for _, e := range entries {
		if len(e.Changes) > txnsize.SmallParts || e.bytes > bulkEntryBytes {
			b.mu.bulk, b.mu.bulkBytes = b.mu.first+uint64(len(b.mu.entries)), e.bytes
		}
		b.mu.entries = append(b.mu.entries, e)
		b.mu.bytes += e.bytes
		b.mu.removals.note(e.Changes)
	}
	b.mu.last = max(b.mu.last, last)
	b.trimLocked()
	b.wakeLocked()
}

// Trim makes the buffer keep to a share that has fallen.
func (b *Buffer) Trim() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.trimLocked()
}

// trimLocked forgets the oldest entries. The newest stays, whatever its size: one
// that a watcher could never get would cut all of them off.
func (b *Buffer) trimLocked() {
	n, bytes, excess := 0, b.mu.bytes, int64(0)
	if b.mu.bulk >= b.mu.first {
		bytes -= b.mu.bulkBytes
	}
	for share := b.share.Load(); bytes > share && n < len(b.mu.entries)-1; n++ {
		if b.mu.waiting[b.mu.first+uint64(n)] > 0 && b.borrowLocked(bytes-share) {
			excess = bytes - share
			break
		}
		if bytes -= b.mu.entries[n].bytes; b.mu.first+uint64(n) == b.mu.bulk {
			bytes += b.mu.bulkBytes
		}
	}
	b.borrowLocked(excess)
	b.forgetLocked(n)
}

// Keep forgets all but the newest n entries.
func (b *Buffer) Keep(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.forgetLocked(max(0, len(b.mu.entries)-n))
}

// Forget forgets the entries with a change up to a version, even those that a reader retains.
func (b *Buffer) Forget(upTo uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n := sort.Search(len(b.mu.entries), func(i int) bool { return b.mu.entries[i].Changes[0].Version > upTo }); n > 0 {
		b.forgetLocked(n)
		b.trimLocked() // returns what was borrowed for them
	}
}

// forgetLocked forgets the oldest n entries.
func (b *Buffer) forgetLocked(n int) {
	for i := range n {
		e := &b.mu.entries[i]
		b.mu.bytes -= e.bytes
		b.mu.floor = e.last()
		*e = Entry{}
	}
	b.mu.first += uint64(n)
	b.mu.entries = b.mu.entries[n:]
}

// Reset forgets everything: the state was replaced, and what led to it is not known.
func (b *Buffer) Reset(last uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.first += uint64(len(b.mu.entries)) + 1 // no number that anybody has is the next one
	b.mu.entries, b.mu.bytes = nil, 0
	b.borrowLocked(0)
	b.mu.removals.knownAfter = last
	b.mu.floor, b.mu.last = last, last
	b.wakeLocked()
}

// End tells all readers, now and later, why nothing more will come.
func (b *Buffer) End(why error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.why == nil {
		b.mu.why = why
	}
	if !b.mu.preserved {
		b.mu.entries, b.mu.bytes = nil, 0
	}
	b.borrowLocked(0)
	b.wakeLocked()
}

// Divide ends the buffer where the shard was split: its readers get what is in it, and then
// why. Those who begin later read the two that go on: each remembers as much, of the keys
// that were given away or of the others. One that has ended remembers nothing: it stays, and
// gave is nil.
func (b *Buffer) Divide(given func(key []byte) bool, why error) (kept, gave *Buffer) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.why != nil {
		return b, nil
	}
	kept, gave = New(b.share, b.mu.floor), New(b.share, b.mu.floor)
	kept.Seams, gave.Seams = b.Seams, b.Seams
	kept.mu.last, gave.mu.last = b.mu.last, b.mu.last
	kept.mu.removals, gave.mu.removals = b.mu.removals, b.mu.removals
	for _, e := range b.mu.entries {
		var parts [2][]state.Change
		for _, c := range e.Changes {
			i := 0
			if given(c.Key) {
				i = 1
			}
			parts[i] = append(parts[i], c)
		}
		for i, part := range [...]*Buffer{kept, gave} {
			if len(parts[i]) > 0 { // each keeps the log entry's data
				part.mu.entries = append(part.mu.entries, Entry{parts[i], e.bytes})
				part.mu.bytes += e.bytes
			}
		}
	}
	kept.Trim() // only b holds entries for its retaining readers
	gave.Trim()
	b.mu.rest = why
	b.wakeLocked()
	return kept, gave
}

// Unite ends the buffers of two shards that became one: their readers get what is in them, and
// then why. Those who begin later read the new one, which remembers what both did: versions of
// both are in one order. last is the shard's last version, from which on all readers may go on.
// Without the right one, or where one has ended, nothing before last is remembered.
func Unite(left, right *Buffer, last uint64, why error) *Buffer {
	united := New(left.share, last)
	entries, floor, known := left.close(last, why)
	if right == nil {
		return united
	}
	others, above, alike := right.close(last, why)
	if !known || !alike {
		return united
	}
	united.mu.floor = max(floor, above)
	united.Seams = slices.Concat(left.innerSeams(), []state.Seam{{Slot: right.Slots.From, Version: last}}, right.innerSeams())
	entries = append(entries, others...)
	slices.SortStableFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Changes[0].Version, b.Changes[0].Version) })
	for _, e := range entries {
		if e.last() <= united.mu.floor {
			continue
		}
		if n := len(united.mu.entries); n > 0 && e.Changes[0].Version <= united.mu.entries[n-1].last() {
			united.mu.entries[n-1] = joined(united.mu.entries[n-1], e)
		} else {
			united.mu.entries = append(united.mu.entries, e)
		}
		united.mu.bytes += e.bytes
	}
	united.Trim()
	return united
}

// innerSeams leaves out those that a split has put outside the slots or on their edge.
func (b *Buffer) innerSeams() []state.Seam {
	return slices.DeleteFunc(slices.Clone(b.Seams), func(s state.Seam) bool { return s.Slot <= b.Slots.From || s.Slot >= b.Slots.To })
}

// joined is two entries of different shards whose versions overlap, as one.
func joined(a, b Entry) Entry {
	both := slices.Concat(a.Changes, b.Changes)
	slices.SortStableFunc(both, func(a, b state.Change) int { return cmp.Compare(a.Version, b.Version) })
	return Entry{both, a.bytes + b.bytes}
}

// close has the readers get what is here, and then why, and returns it. known is false if the
// buffer had ended before.
func (b *Buffer) close(last uint64, why error) (entries []Entry, floor uint64, known bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.why != nil {
		return nil, 0, false
	}
	b.mu.last, b.mu.rest = last, why
	b.wakeLocked()
	return slices.Clone(b.mu.entries), b.mu.floor, true
}

func (b *Buffer) wakeLocked() {
	if b.mu.wake != nil {
		close(b.mu.wake)
		b.mu.wake = nil
	}
}

// Size is how many bytes are held, of the changes after version floor up to last.
func (b *Buffer) Size() (bytes int64, floor, last uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.bytes, b.mu.floor, b.mu.last
}

// Reader is somebody's position in a Buffer. One goroutine at a time uses it.
type Reader struct {
	buffer *Buffer
	next   uint64 // number of the entry to read next
	upTo   uint64 // every change up to this version was given out, or not asked for

	retains bool // it is counted in waiting
}

// Reader begins after a version, or after the last one.
func (b *Buffer) Reader(after uint64, now bool) (*Reader, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if now {
		after = b.mu.last
	}
	rd := &Reader{buffer: b, upTo: after}
	return rd, rd.seekLocked()
}

// seekLocked finds the first entry with changes that were not given out.
func (rd *Reader) seekLocked() error {
	b := rd.buffer
	if b.mu.why != nil {
		return b.mu.why
	}
	if rd.upTo < b.mu.floor {
		return kverr.CompactedBefore(rd.upTo, b.mu.floor)
	}
	n := sort.Search(len(b.mu.entries), func(i int) bool { return b.mu.entries[i].last() > rd.upTo })
	rd.next = b.mu.first + uint64(n)
	return nil
}

var closedChan = func() chan struct{} { c := make(chan struct{}); close(c); return c }()

// Ready is closed when there may be something to take that was not there before.
func (rd *Reader) Ready() <-chan struct{} {
	b := rd.buffer
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mu.why != nil || b.mu.rest != nil {
		return closedChan
	}
	if b.mu.wake == nil {
		b.mu.wake = make(chan struct{})
	}
	return b.mu.wake
}

// Take gives out what follows, about most bytes at a time, whole entries each; none
// when there is nothing. All of it is shared and read-only.
func (rd *Reader) Take(most int64) ([][]state.Change, error) {
	b := rd.buffer
	b.mu.Lock()
	defer b.mu.Unlock()
	defer rd.movedLocked(rd.next)
	if b.mu.why != nil || rd.next < b.mu.first {
		if err := rd.seekLocked(); err != nil {
			return nil, err
		}
	}
	var taken [][]state.Change
	for size := int64(0); size < most && rd.next < b.mu.first+uint64(len(b.mu.entries)); rd.next++ {
		e := &b.mu.entries[rd.next-b.mu.first]
		changes := e.Changes
		for len(changes) > 0 && changes[0].Version <= rd.upTo { // what the reader began behind
			changes = changes[1:]
		}
		if len(changes) > 0 {
			size += e.bytes
			taken = append(taken, changes)
			rd.upTo = e.last()
		}
	}
	if rd.next == b.mu.first+uint64(len(b.mu.entries)) {
		rd.upTo = max(rd.upTo, b.mu.last)
		if len(taken) == 0 {
			return nil, b.mu.rest
		}
	}
	return taken, nil
}

// UpTo is the version up to which everything was given out, or not asked for.
func (rd *Reader) UpTo() uint64 { return rd.upTo }

// Slots are those whose changes it gives out.
func (rd *Reader) Slots() shardmap.Arc { return rd.buffer.Slots }
