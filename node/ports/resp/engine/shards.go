package engine

import (
	"encoding/binary"
	"slices"

	"github.com/ringfort/ringfort/internal/expiring"
	"github.com/ringfort/ringfort/node/data/executor"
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
type suspects = expiring.Set[shardmap.ShardID]
