package bench

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ringfort/ringfort/shardmap"
)

// keySpace is the keys of a run and the shard that each falls into.
type keySpace struct {
	prefix string
	shards []shardmap.ShardID // by bucket; 0 stands for "shard unknown"
	bucket [shardmap.Slots]uint16
}

func newKeySpace(prefix string, arcs map[shardmap.ShardID]shardmap.Arc) *keySpace {
	k := &keySpace{prefix: prefix, shards: []shardmap.ShardID{0}}
	for _, shard := range slices.Sorted(maps.Keys(arcs)) {
		k.shards = append(k.shards, shard)
		for slot := arcs[shard].From; slot < min(arcs[shard].To, shardmap.Slots); slot++ {
			k.bucket[slot] = uint16(len(k.shards) - 1)
		}
	}
	return k
}

func (k *keySpace) key(i int) string { return fmt.Sprintf("%s%08d", k.prefix, i) }

func (k *keySpace) bucketOf(key string) uint16 { return k.bucket[shardmap.SlotOf([]byte(key))] }
