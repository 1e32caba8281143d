package rowcache

import (
	"hash/maphash"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/ringfort/ringfort/raftstore/history/changes"
	"github.com/ringfort/ringfort/raftstore/state"
)

// maxRowBytes bounds key and value together. Sending larger ones costs more than finding them.
const maxRowBytes = 8 << 10

// Cache is the rows of a node. Safe for concurrent use.
type Cache struct {
	seed   maphash.Seed
	sets   []set
	owners atomic.Uint64
}

// New returns a cache that takes at most so many bytes, or one set.
func New(bytes int64) *Cache {
	return &Cache{seed: maphash.MakeSeed(), sets: make([]set, max(1, bytes/int64(setBytes+unsafe.Sizeof(set{}))))}
}

// Shard is one replica's part of a Cache. Safe for concurrent use.
type Shard struct {
	cache *Cache

	mu      sync.RWMutex
	index   uint64
	resetAt uint64 // the index of the latest Reset
	owner   uint64 // marks its rows; 0 while it has none
}

// NewShard returns an empty part, which is of no use before its first Reset.
func (c *Cache) NewShard() *Shard { return &Shard{cache: c} }

// Get returns a copy of what a key held at an index, if that is known. The key may be due.
func (s *Shard) Get(index uint64, key []byte) (v state.Value, known bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if index != s.index {
		return v, false
	}
	set, id := s.lock(key)
	defer set.Unlock()
	way := set.find(id)
	if way < 0 {
		return v, false
	}
	set.hit(way)
	v = set.read(way)
	v.Data = append([]byte{}, v.Data...)
	return v, true
}

// Add offers what a key held at an index. It keeps a copy.
func (s *Shard) Add(index uint64, key []byte, v state.Value) { s.add(index, key, v, 0) }

func (s *Shard) add(index uint64, key []byte, v state.Value, hits int8) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if index != s.index || !fits(key, v) {
		return
	}
	s.claim()
	set, id := s.lock(key)
	defer set.Unlock()
	if set.find(id) >= 0 {
		return
	}
	size := rowSize(key, v.Data)
	if set.evictSpare(size); hits != spare {
		set.makeRoom(size)
	}
	if set.hasRoom(size) {
		set.insert(id, &v, hits)
	}
}

// Advance goes on to a later index. entries are all that has changed since the last one. New values
// are added where there is free room, which for a leader includes that of spare rows.
func (s *Shard) Advance(index uint64, entries []changes.Entry, leads bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.claim()
	s.index = index
	for _, e := range entries {
		for i := range e.Changes {
			s.apply(&e.Changes[i], leads)
		}
	}
}

func (s *Shard) apply(c *state.Change, leads bool) {
	if c.Kind == state.ChangeFlush { // it does not name its keys
		s.owner = s.cache.owners.Add(1)
		return
	}
	v := state.Value{Version: c.Version, Expires: c.Expires, Ephemeral: c.Ephemeral, Data: c.Value}
	cacheable := c.Kind == state.ChangePut && fits(c.Key, v)
	set, id := s.lock(c.Key)
	defer set.Unlock()
	var hits int8
	if !leads {
		hits = spare
	}
	if way := set.find(id); way >= 0 {
		if c.Kind == state.ChangeDeadline { // a session that is extended on each use keeps its row
			set.describe(way, &v)
			return
		}
		hits = max(hits, set.hits[way])
		if cacheable && set.overwrite(way, &v) {
			set.hits[way] = hits
			return
		}
		set.remove(way)
	}
	size := rowSize(c.Key, c.Value)
	if cacheable && hits != spare {
		set.evictSpare(size)
	}
	if cacheable && set.hasRoom(size) {
		set.insert(id, &v, hits)
	}
}

// Reset goes on to an index at which any key may have changed, or have left the shard.
func (s *Shard) Reset(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index, s.owner = index, 0
	s.resetAt = index
}

// claim gives the shard an owner number that no row has yet, unless it has one.
func (s *Shard) claim() {
	if s.owner == 0 {
		s.owner = s.cache.owners.Add(1)
	}
}

// lock returns a key's set, locked, and the name of its row.
func (s *Shard) lock(key []byte) (*set, rowID) {
	hash := maphash.Bytes(s.cache.seed, key)
	set := &s.cache.sets[hash%uint64(len(s.cache.sets))]
	set.Lock()
	return set, rowID{owner: s.owner, key: key, tag: max(byte(hash>>56), holeTag+1)}
}

// fits leaves out collections, because a purge changes their heads without a [state.Change].
func fits(key []byte, v state.Value) bool {
	return !v.Collection && len(key)+len(v.Data) <= maxRowBytes
}
