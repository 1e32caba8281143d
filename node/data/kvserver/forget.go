package kvserver

import (
	"maps"

	"github.com/ringfort/ringfort/shardmap"
)

// forgetMergedShards keeps a long-lived stream from collecting the shards that have left the map (P9).
// Only the reader calls it, between frames.
func (st *stream) forgetMergedShards() {
	shards := st.server.opts.Shards
	m := shards.Map()
	if m.Epoch() == st.forgotAt {
		return
	}
	st.forgotAt = m.Epoch()
	gone := func(shard shardmap.ShardID) bool {
		_, mapped := m.Shard(shard)
		_, here := shards.Group(shard) // The new shard of a split may run before the map has it.
		return !mapped && !here
	}
	for shard := range st.follows {
		if gone(shard) {
			delete(st.follows, shard)
			st.server.audience.unfollow(st, shard)
		}
	}
	st.outbox.forgetQuotas(gone)
}

func (b *outbox) forgetQuotas(gone func(shardmap.ShardID) bool) {
	// gone takes locks of the store, so it is called without that of the outbox.
	b.mu.Lock()
	quotas := maps.Clone(b.mu.quotas)
	b.mu.Unlock()
	for shard := range quotas {
		if gone(shard) {
			b.mu.Lock()
			delete(b.mu.quotas, shard) // Operations in flight keep their own reference.
			b.mu.Unlock()
		}
	}
}
