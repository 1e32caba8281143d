package lateread

import (
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/internal/clientmem"
	"github.com/ringfort/ringfort/node/ports/resp/protocol"
)

const (
	// Entries take memory, so an error replaces them after keepEntries. An error is dropped after keepError.
	keepEntries = time.Minute
	keepError   = time.Hour
	// readBytes estimates the memory of a read, apart from its names and its reply.
	readBytes = 512
)

// ID names a consumer of a stream. Key is a stored key.
type ID struct {
	User, Key, Group, Consumer string
	NoAck                      bool
}

// Table has the late reads of a node. The zero value is ready, and safe for concurrent use.
type Table struct {
	mu    sync.Mutex
	reads map[ID][]*read
}

type read struct {
	id      ID
	reply   protocol.Value
	expiry  *time.Timer // nil while it is running
	memory  *clientmem.Pool
	charged int // 0 once it is removed
}

// Add notes a read that is still running. The caller must pass its reply to finish, or null if there is
// nothing to report. The error reply lost replaces entries that are not taken in time.
func (t *Table) Add(id ID, memory *clientmem.Pool, lost protocol.Value) (finish func(protocol.Value)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.reads == nil {
		t.reads = make(map[ID][]*read)
	}
	r := &read{id: id, memory: memory}
	t.reads[id] = append(t.reads[id], r)
	return func(reply protocol.Value) {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.keepLocked(r, reply, lost)
	}
}

// keepLocked stores a reply until next replaces it. Null removes the read.
func (t *Table) keepLocked(r *read, reply, next protocol.Value) {
	if reply.Kind == protocol.KindNull {
		t.removeLocked(r)
		return
	}
	keep := keepEntries
	if reply.IsError() {
		keep, next = keepError, protocol.Null
	}
	size := readBytes + len(r.id.Key) + len(r.id.Group) + len(r.id.Consumer) + reply.Size()
	r.memory.Adjust(size - r.charged) // the read is applied, so it cannot be refused
	r.reply, r.charged = reply, size
	r.expiry = time.AfterFunc(keep, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if r.charged > 0 {
			t.keepLocked(r, next, protocol.Null)
		}
	})
}

func (t *Table) removeLocked(r *read) {
	if r.expiry != nil {
		r.expiry.Stop()
	}
	r.memory.Adjust(-r.charged)
	r.charged = 0
	t.reads[r.id] = slices.DeleteFunc(t.reads[r.id], func(other *read) bool { return other == r })
	if len(t.reads[r.id]) == 0 {
		delete(t.reads, r.id)
	}
}

// Has reports whether a consumer has a late read, running or finished.
func (t *Table) Has(id ID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.reads[id]) > 0
}

// Take removes and returns the reply of a consumer's oldest finished read, or null.
func (t *Table) Take(id ID) protocol.Value {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.reads[id] {
		if r.expiry != nil {
			t.removeLocked(r)
			return r.reply
		}
	}
	return protocol.Null
}

// Close drops all replies. No read may be running.
func (t *Table) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, reads := range t.reads {
		for _, r := range slices.Clone(reads) {
			t.removeLocked(r)
		}
	}
}
