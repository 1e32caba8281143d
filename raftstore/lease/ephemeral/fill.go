package ephemeral

import (
	"github.com/ringfort/ringfort/raftstore/state"
	"github.com/ringfort/ringfort/shardmap"
)

// This file tells the controller when and where to split a shard whose table fills (docs/design/sharding.md).

// Percent returns how full the table is, by the nearer of its two bounds, without scaling them by the room.
func (t *Table) Percent() int {
	t.registry.mu.Lock()
	defer t.registry.mu.Unlock()
	return max(t.percents())
}

func (t *Table) percents() (ofKeys, ofBytes int) {
	return 100 * t.keys / state.MaxEphemeralKeys, 100 * t.bytes / state.MaxEphemeralKeyBytes
}

// Middle returns the slot that divides the table most evenly. It returns 0 if no slot leaves more than
// an eighth on each side, as when most keys have the same hash tag.
func (t *Table) Middle() (middle shardmap.Slot) {
	keys, byBytes := t.list() // they are hashed without the lock, which all shards share
	weights, total := make([]int, shardmap.Slots), 0
	for _, key := range keys {
		weight := 1
		if byBytes {
			weight = len(key)
		}
		weights[shardmap.SlotOf([]byte(key))] += weight
		total += weight
	}
	before, best := 0, total/8
	for slot, weight := range weights {
		if smaller := min(before, total-before); smaller > best {
			middle, best = shardmap.Slot(slot), smaller
		}
		before += weight
	}
	return middle
}

// list returns all keys, and whether their bytes are nearer to their bound than their number is.
func (t *Table) list() (keys []string, byBytes bool) {
	t.registry.mu.Lock()
	defer t.registry.mu.Unlock()
	keys = make([]string, 0, t.keys)
	for _, h := range t.holdings {
		for key := range h.keys {
			keys = append(keys, key)
		}
	}
	ofKeys, ofBytes := t.percents()
	return keys, ofBytes > ofKeys
}
