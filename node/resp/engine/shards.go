package engine

import (
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringfort/ringfort/node/executor"
	"github.com/ringfort/ringfort/shardmap"
)

// ShardSet is a sorted list of distinct shards. It is never modified in place.
type ShardSet []shardmap.ShardID

// ShardsOf returns the shards of some keys.
func ShardsOf(m *shardmap.Map, keys [][]byte) (set ShardSet) {
	for _, key := range keys {
		set = set.with(shardOf(m, key))
	}
	return set
}

func shardOf(m *shardmap.Map, key []byte) shardmap.ShardID {
	record, _ := m.Lookup(shardmap.SlotOf(key))
	return record.Shard
}

func (s ShardSet) with(shards ...shardmap.ShardID) ShardSet {
	for _, shard := range shards {
		if at, found := slices.BinarySearch(s, shard); !found {
			s = slices.Insert(slices.Clip(s), at, shard)
		}
	}
	return s
}

// Key returns a string that only equal sets have in common.
func (s ShardSet) Key() string {
	key := make([]byte, 0, 32)
	for _, shard := range s {
		key = binary.AppendUvarint(key, uint64(shard))
	}
	return string(key)
}

// suspicionTime outlasts the commands that were waiting when a shard became a suspect.
const suspicionTime = 2 * executor.Timeout

// suspects are shards that have recently kept a read waiting. The zero value is empty.
type suspects struct {
	mu    sync.RWMutex
	until map[shardmap.ShardID]time.Time
}

func (s *suspects) add(shard shardmap.ShardID) { s.addFor(shard, suspicionTime) }

func (s *suspects) addFor(shard shardmap.ShardID, d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.until == nil {
		s.until = make(map[shardmap.ShardID]time.Time)
	}
	now := time.Now()
	maps.DeleteFunc(s.until, func(_ shardmap.ShardID, until time.Time) bool { return now.After(until) })
	s.until[shard] = now.Add(d)
}

func (s *suspects) remove(shard shardmap.ShardID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.until, shard)
}

func (s *suspects) hasAny(shards ...shardmap.ShardID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.ContainsFunc(shards, func(shard shardmap.ShardID) bool {
		until, found := s.until[shard]
		return found && time.Now().Before(until)
	})
}
