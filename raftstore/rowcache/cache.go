// Package rowcache keeps small values that were read lately, so that the next read of them needs
// neither the database nor a goroutine that may wait for a disk.
//
// It answers one question: what a key held when its shard had applied a given index. That never
// changes, so an answer cannot be stale; which index a read may go by is the caller's business.
// A Shard knows of one index at a time. Its owner moves it on with all changes in between, and
// rows that were read at another index are neither taken nor given.
//
// The rows of all shards share one set-associative table of a fixed size. A new row takes the
// place of the oldest in its set. A Shard's lock is taken before a set's, and nothing blocks
// under either.
package rowcache

import (
	"bytes"
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringfort/ringfort/raftstore/changes"
	"github.com/ringfort/ringfort/raftstore/state"
)

const (
	// maxRowBytes bounds key and value together. Sending larger ones costs more than finding them.
	maxRowBytes = 1 << 10
	ways        = 8
)

// Cache is the rows of a node. Safe for concurrent use.
type Cache struct {
	seed   maphash.Seed
	sets   []set
	owners atomic.Uint64
}

type set struct {
	sync.Mutex
	oldest int
	hashes [ways]uint64
	rows   [ways]*row
}

// row never changes: readers keep its value.
type row struct {
	owner      uint64
	version    uint64
	key, value []byte
}

// New returns a cache whose keys and values take about so many bytes at most.
func New(bytes int64) *Cache {
	return &Cache{seed: maphash.MakeSeed(), sets: make([]set, max(1, bytes/maxRowBytes/ways))}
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

// Get returns what a key held at an index, if that is known. The value must not be changed.
func (s *Shard) Get(index uint64, key []byte) (v state.Value, known bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if index != s.index {
		return v, false
	}
	set, _, way := s.lock(key)
	defer set.Unlock()
	if way < 0 {
		return v, false
	}
	return state.Value{Version: set.rows[way].version, Data: set.rows[way].value}, true
}

// Add offers what a key held at an index. It keeps a copy.
func (s *Shard) Add(index uint64, key []byte, v state.Value) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if index != s.index || !fits(key, v) {
		return
	}
	if s.owner == 0 {
		s.owner = s.cache.owners.Add(1)
	}
	set, hash, way := s.lock(key)
	defer set.Unlock()
	if way < 0 {
		set.hashes[set.oldest], set.rows[set.oldest] = hash, s.newRow(key, v)
		set.oldest = (set.oldest + 1) % ways
	}
}

// Advance goes on to a later index. entries are all that has changed since the last one.
func (s *Shard) Advance(index uint64, entries []changes.Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.index = index; s.owner == 0 {
		return
	}
	for _, e := range entries {
		for i := range e.Changes {
			s.apply(&e.Changes[i])
		}
	}
}

func (s *Shard) apply(c *state.Change) {
	set, _, way := s.lock(c.Key)
	defer set.Unlock()
	if way < 0 {
		return
	}
	set.rows[way] = nil
	if v := (state.Value{Version: c.Version, Expires: c.Expires, Data: c.Value}); c.Kind == state.ChangePut && fits(c.Key, v) {
		set.rows[way] = s.newRow(c.Key, v)
	}
}

// Reset goes on to an index at which any key may have changed, or have left the shard.
func (s *Shard) Reset(index uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index, s.owner = index, 0
}

// lock returns a key's set, locked, and the way that has its row, or -1.
func (s *Shard) lock(key []byte) (_ *set, hash uint64, way int) {
	hash = maphash.Bytes(s.cache.seed, key)
	set := &s.cache.sets[hash%uint64(len(s.cache.sets))]
	set.Lock()
	for way := range ways {
		if r := set.rows[way]; set.hashes[way] == hash && r != nil && r.owner == s.owner && bytes.Equal(r.key, key) {
			return set, hash, way
		}
	}
	return set, hash, -1
}

// fits leaves out keys with a deadline: whoever reads one may have to see to its expiry.
func fits(key []byte, v state.Value) bool {
	return v.Expires == 0 && len(key)+len(v.Data) <= maxRowBytes
}

func (s *Shard) newRow(key []byte, v state.Value) *row {
	both := slices.Clip(slices.Concat(key, v.Data))
	return &row{owner: s.owner, version: v.Version, key: both[:len(key)], value: both[len(key):]}
}
