package gaps

import (
	"slices"
	"sync/atomic"
)

const (
	// journalBytes bounds the journal. A view that began before its start cannot publish gaps.
	journalBytes = 8 << 20
	chunkBytes   = 64 << 10
)

// journal has the edits of the latest commits. A position is the number of bytes that were written before
// it. There is one writer at a time, and readers need no lock, since no byte is written twice.
type journal struct {
	chunks atomic.Pointer[[]chunk] // never empty; stored before end
	end    atomic.Uint64
}

// chunk has whole commits, up to the start of the next chunk.
type chunk struct {
	start uint64
	data  edits
}

// restart drops all commits, and puts every earlier position out of reach.
func (j *journal) restart() {
	start := j.end.Load() + 1
	j.chunks.Store(&[]chunk{{start: start}})
	j.end.Store(start)
}

func (j *journal) append(commit edits) {
	chunks, end := *j.chunks.Load(), j.end.Load()
	last := chunks[len(chunks)-1]
	room := last.data[end-last.start:]
	if len(room) < len(commit) {
		room = make(edits, max(chunkBytes, len(commit)))
		j.addChunk(chunk{end, room})
	}
	copy(room, commit)
	j.end.Store(end + uint64(len(commit)))
}

func (j *journal) addChunk(next chunk) {
	chunks := *j.chunks.Load()
	first, bytes := len(chunks), len(next.data)
	for first > 0 && bytes+len(chunks[first-1].data) <= journalBytes {
		first--
		bytes += len(chunks[first].data)
	}
	chunks = slices.Concat(chunks[first:], []chunk{next})
	j.chunks.Store(&chunks)
}

// cut takes the keys that were set between two positions out of some gaps. It reports false if the journal
// no longer has them all.
func (j *journal) cut(gaps *set, from, to uint64) bool {
	if from >= to {
		return true
	}
	chunks := *j.chunks.Load()
	if from < chunks[0].start {
		return false
	}
	for i := len(chunks) - 1; from < to; i-- {
		if c := chunks[i]; c.start < to {
			start := max(from, c.start)
			gaps.cutSets(c.data[start-c.start : to-c.start])
			to = start
		}
	}
	return true
}
