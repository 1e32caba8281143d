package metrics

import "github.com/ringfort/ringfort/raftstore"

func addKeyIndex(b *catalog, from Sources) {
	s := section(b, "Key index",
		"The index that keeps the node's keys in key order for scans.",
		one(from.Store, func(store *raftstore.Store) *raftstore.Store { return store }))
	s.gauge("ringfort_index_pending_replicas", "Replicas on this node that the key index does not cover yet.",
		"Scans of them are slower. If it stays above 0, the node may be low on disk space.",
		func(store *raftstore.Store) (pending float64) {
			for _, g := range store.Groups() {
				pending += truth(g.Indexing())
			}
			return pending
		})
	s.counter("ringfort_index_rebuilds_total", "Times that the key index was found damaged and discarded.",
		"Any increase points to a faulty disk or faulty memory. No data is lost.",
		func(store *raftstore.Store) float64 { return float64(store.Counters().IndexRebuilds) })
}
