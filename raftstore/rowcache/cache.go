package rowcache

import (
	"hash/maphash"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/ringfort/ringfort/raftstore/changes"
	"github.com/ringfort/ringfort/raftstore/state"
)

// maxRowBytes bounds key and value together. Sending larger ones costs more than finding them.
const maxRowBytes = 1 << 10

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

	mu    sync.RWMutex
	index uint64
	owner uint64 // marks its rows; 0 while it has none, as on most followers
}

// NewShard returns an empty part, which is of no use before its first Reset.
func (c *Cache) NewShard() *Shard { return &Shard{cache: c} }

// Get returns a copy of what a key held at an index, if that is known.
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
	v.Version, v.Data = set.read(way)
	return v, true
}

// Add offers what a key held at an index. It keeps a copy.
func (s *Shard) Add(index uint64, key []byte, v state.Value) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if index != s.index || !fits(key, v) {
		return
	}
	s.claim()
	set, id := s.lock(key)
	defer set.Unlock()
	if set.find(id) < 0 {
		set.makeRoom(rowSize(key, v.Data))
		set.insert(id, v.Version, v.Data, 0)
	}
}

// Advance goes on to a later index. entries are all that has changed since the last one. With fill,
// as on a leader, values that are not cached yet are added where there is free room.
func (s *Shard) Advance(index uint64, entries []changes.Entry, fill bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if fill {
		s.claim()
	}
	if s.index = index; s.owner == 0 {
		return
	}
	for _, e := range entries {
		for i := range e.Changes {
			s.apply(&e.Changes[i], fill)
		}
	}
}

func (s *Shard) apply(c *state.Change, fill bool) {
	cacheable := c.Kind == state.ChangePut && fits(c.Key, state.Value{Expires: c.Expires, Ephemeral: c.Ephemeral, Data: c.Value})
	set, id := s.lock(c.Key)
	defer set.Unlock()
	var hits uint8
	if way := set.find(id); way >= 0 {
		if cacheable && set.overwrite(way, c.Version, c.Value) {
			return
		}
		hits, fill = set.hits[way], true
		set.remove(way)
	}
	if cacheable && fill && set.hasRoom(rowSize(c.Key, c.Value)) {
		set.insert(id, c.Version, c.Value, hits)
	}
}

// Reset goes on to an index at which any key may have changed, or have left the shard.
func (s *Shard) Reset(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index, s.owner = index, 0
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
	return set, rowID{owner: s.owner, key: key, tag: uint16(hash >> 48)}
}

// fits leaves out keys with a deadline: whoever reads one may have to see to its expiry.
// It also leaves out ephemeral keys and collections, because a row has no flags.
func fits(key []byte, v state.Value) bool {
	return v.Expires == 0 && !v.Ephemeral && !v.Collection && len(key)+len(v.Data) <= maxRowBytes
}
