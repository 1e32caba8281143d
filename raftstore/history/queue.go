package history

import (
	"slices"
	"sync"

	"github.com/ringfort/ringfort/internal/wake"
	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/shardmap"
)

// maxQueueBytes is how much may wait for the disk before the apply loops do.
const maxQueueBytes = 32 << 20

// batch is the changes of a span, which share their memory with the replica's change buffer.
type batch struct {
	Span
	entries []changes.Entry
	bytes   int64
}

// queue takes changes from the apply loops to the recorder. It collects about a frame for each range
// of slots, so that small entries cost neither a system call nor a wakeup.
type queue struct {
	filled chan struct{} // capacity 1: a batch is ready

	mu         sync.Mutex
	room       sync.Cond
	collecting map[shardmap.Arc]*batch
	ready      []*batch
	readyBytes int64
}

func newQueue() *queue {
	q := &queue{filled: make(chan struct{}, 1), collecting: make(map[shardmap.Arc]*batch)}
	q.room.L = &q.mu
	return q
}

func (q *queue) push(span Span, entries []changes.Entry) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.readyBytes >= maxQueueBytes {
		q.room.Wait()
	}
	b := q.collecting[span.Slots]
	if b != nil && !span.follows(b.Span) {
		q.finishLocked(b)
		b = nil
	}
	if b == nil {
		b = &batch{Span: span}
		q.collecting[span.Slots] = b
	}
	b.UpTo, b.entries = span.UpTo, append(b.entries, entries...)
	for i := range entries {
		b.bytes += entries[i].Bytes()
	}
	if b.bytes >= frameBytes {
		q.finishLocked(b)
	}
}

func (q *queue) finishLocked(b *batch) {
	delete(q.collecting, b.Slots)
	q.ready = append(q.ready, b)
	q.readyBytes += b.bytes
	wake.Up(q.filled)
}

// finishAll makes everything ready, however small.
func (q *queue) finishAll() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, b := range q.collecting {
		q.finishLocked(b)
	}
}

// peek returns the batches that are ready, oldest first.
func (q *queue) peek() []*batch {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.ready)
}

// pop removes the oldest batch.
func (q *queue) pop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.readyBytes -= q.ready[0].bytes
	q.ready[0].entries = nil // the result of peek still refers to the batch
	q.ready = slices.Delete(q.ready, 0, 1)
	q.room.Broadcast()
}

func (q *queue) spans(slots shardmap.Arc) (spans []Span) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, b := range q.collecting {
		spans = append(spans, b.Span)
	}
	for _, b := range q.ready {
		spans = append(spans, b.Span)
	}
	return slices.DeleteFunc(spans, func(s Span) bool { return !s.Slots.Overlaps(slots) })
}
