package metrics

import "github.com/ringfort/ringfort/raftstore"

func addFlow(b *catalog, from Sources) {
	s := section(b, "Flow control",
		"How this node limits writes, and how other nodes limit the shards that it leads.",
		one(from.Store, (*raftstore.Store).Flow))
	s.gauge("ringfort_raft_write_budget_bytes_per_second", "Rate of log entries that this node's state database can absorb, or 0 if it needs no limit.",
		"While shards are slowed, the nodes with a low budget are the cause.",
		func(f raftstore.Flow) float64 { return float64(f.Budget) })
	s.gauge("ringfort_raft_slowed_shards", "Shards led by this node whose writes have waited for a write budget in the last 10 seconds.",
		"kvctl cluster status names the nodes that limit them.",
		func(f raftstore.Flow) float64 { return float64(len(f.SlowedBy)) })
	s.gauge("ringfort_raft_exempt_followers", "Followers of shards led by this node that are too slow to be waited for.",
		"They fall behind. kvctl cluster status names their nodes.",
		func(f raftstore.Flow) float64 { return float64(len(f.Exempt)) })
}
