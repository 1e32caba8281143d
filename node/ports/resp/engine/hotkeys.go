package engine

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
)

// This file finds the commands that would keep conflicting on collections. Those of one family share a
// queue on each node, and the nodes take turns (docs/design/scripts.md). It only affects speed.

const (
	// A collection is hot after a conflict, or so many commits of views, in this period and the last.
	hotCommits = 4
	hotPeriod  = 2 * time.Second
	// maxCountedKeys ends a period early.
	maxCountedKeys = 1 << 14
)

type hotKeys struct {
	active atomic.Bool // spares nodes without collections the mutex

	mu            sync.Mutex
	current, last map[uint64]int // commits by the hash of the key
	began         time.Time
}

func (h *hotKeys) note(keys [][]byte, conflict bool) {
	if len(keys) == 0 {
		return
	}
	weight := 1
	if conflict {
		weight = hotCommits
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ageLocked()
	h.active.Store(true)
	for _, key := range keys {
		h.current[xxhash.Sum64(key)] += weight
	}
}

func (h *hotKeys) ageLocked() {
	age := time.Since(h.began)
	if age > 2*hotPeriod {
		h.current = nil
	}
	if age > hotPeriod || len(h.current) >= maxCountedKeys {
		h.current, h.last, h.began = make(map[uint64]int), h.current, time.Now()
		h.active.Store(len(h.last) > 0)
	}
}

// familyOf returns the family of a command with these keys, or "" if none is hot.
func (h *hotKeys) familyOf(keys [][]byte) string {
	return string(familyName(h.first(keys), len(keys) > 1))
}

// first returns the first of the keys that is hot, or nil.
func (h *hotKeys) first(keys [][]byte) []byte {
	if !h.active.Load() {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ageLocked()
	for _, key := range keys {
		if hash := xxhash.Sum64(key); h.current[hash]+h.last[hash] >= hotCommits {
			return key
		}
	}
	return nil
}

// familyName follows the conventions for related keys, so that nodes agree without talking to each other.
func familyName(key []byte, withOthers bool) []byte {
	if tagEnd := bytes.LastIndexByte(key, '}'); tagEnd >= 0 {
		return key[:tagEnd+1]
	}
	if colon := bytes.LastIndexByte(key, ':'); colon >= 0 && withOthers {
		return key[:colon+1]
	}
	return key
}
