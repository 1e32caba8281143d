package registry

import (
	"maps"
	"slices"

	peerv1 "github.com/ringfort/ringfort/api/peer/v1"
	"github.com/ringfort/ringfort/node/control/placement"
	"github.com/ringfort/ringfort/shardmap"
)

const copysetsKey = "copysets"

// CopysetsKey is the key of CopysetsEntry.
func CopysetsKey() []byte { return []byte(copysetsKey) }

// CopysetsEntry stores the sets of nodes and their shards.
func CopysetsEntry(c placement.Copysets) Entry {
	var stored peerv1.Copysets
	for _, nodes := range c.Sets {
		set := new(peerv1.Copyset)
		for _, id := range nodes {
			set.Nodes = append(set.Nodes, string(id))
		}
		stored.Sets = append(stored.Sets, set)
	}
	for _, shard := range slices.Sorted(maps.Keys(c.Homes)) {
		set := stored.Sets[c.Homes[shard]]
		set.Shards = append(set.Shards, uint64(shard))
	}
	return encode(copysetsKey, &stored)
}

// CopysetsOf is the reverse of CopysetsEntry.
func CopysetsOf(value []byte) (placement.Copysets, error) {
	var stored peerv1.Copysets
	if err := decode(copysetsKey, value, &stored); err != nil {
		return placement.Copysets{}, err
	}
	c := placement.Copysets{Sets: make([][]shardmap.NodeID, len(stored.Sets)), Homes: make(map[shardmap.ShardID]int)}
	for i, set := range stored.Sets {
		for _, id := range set.GetNodes() {
			c.Sets[i] = append(c.Sets[i], shardmap.NodeID(id))
		}
		for _, shard := range set.GetShards() {
			c.Homes[shardmap.ShardID(shard)] = i
		}
	}
	return c, nil
}
