package metrics

import "github.com/ringfort/ringfort/raftstore"

func addEphemeralKeys(b *catalog, from Sources) {
	s := section(b, "Ephemeral keys",
		"Only a shard's leader counts its keys, so the sum over all nodes describes the cluster.",
		one(from.Store, func(store *raftstore.Store) *raftstore.Store { return store }))
	s.gauge("ringfort_ephemeral_keys", "Ephemeral keys in the shards that this node leads.",
		"docs/reference/limits.md has the limits per shard.",
		func(store *raftstore.Store) float64 { return float64(store.Ephemeral().Stats().Keys) })
	s.counter("ringfort_ephemeral_expired_total", "Ephemeral keys that this node removed because their client was silent for the TTL.",
		"If it rises while no client has died, clients are paused, overloaded or cut off from this node.",
		func(store *raftstore.Store) float64 { return float64(store.Ephemeral().Stats().Expired) })
}
