package metrics

import (
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/raftstore"
	"github.com/ringfort/ringfort/raftstore/txn/locks"
)

func addTransactions(b *catalog, from Sources) {
	s := section(b, "Cross-shard transactions",
		"Transactions over several slots that this node has coordinated, as the leader of their home shards.",
		one(from.KV, (*kvserver.Server).TxnStats))
	s.counter("ringfort_txn_commits_total", "Transactions that were decided, including those whose comparisons failed.", "",
		func(t kvserver.TxnStats) float64 { return float64(t.Committed) })
	s.counter("ringfort_txn_fallbacks_total", "Transactions that started again to lock their shards one after another.",
		"A fallback is slower, but is not an error. Many mean that transactions over three or more shards compete for keys.",
		func(t kvserver.TxnStats) float64 { return float64(t.Fallbacks) })
	s.counter("ringfort_txn_in_doubt_total", "Attempts whose outcome the coordinator did not learn.",
		"It rises during failovers. The client's retry finds out the outcome.",
		func(t kvserver.TxnStats) float64 { return float64(t.InDoubt) })
	s.counter("ringfort_txn_recovered_total", "Times that this node finished a transaction or released its locks after its coordinator had gone.",
		"A rise without a change of leader means that messages between the leaders are lost or late.",
		func(t kvserver.TxnStats) float64 { return float64(t.Recovered) })

	aborts := section(b, "Aborted transactions",
		"The reason is conflict if a compared key had changed, a key stayed locked or a shard was overloaded. Otherwise it is failure, as when a shard has no leader.",
		rows(from.KV, abortReasons), "reason")
	aborts.counter("ringfort_txn_aborts_total", "Attempts at cross-shard transactions that this node has aborted.",
		"Nothing was applied, and clients retry. Many conflicts mean that transactions compete for the same keys.",
		func(n uint64) float64 { return float64(n) })

	conflicts := section(b, "Lock conflicts",
		"Reads, writes and transactions on this node that met a key that a cross-shard transaction had locked.",
		one(from.KV, (*kvserver.Server).TxnStats))
	conflicts.counter("ringfort_txn_lock_waits_total", "Times that a request waited for a lock.", "",
		func(t kvserver.TxnStats) float64 { return float64(t.LockWaits) })
	conflicts.counter("ringfort_txn_lock_timeouts_total", "Waits for a lock that gave up.",
		"If it rises, either a key is very busy or a lock is stuck; see ringfort_txn_oldest_lock_age_seconds.",
		func(t kvserver.TxnStats) float64 { return float64(t.LockTimeouts) })

	held := section(b, "Locks",
		"The unfinished cross-shard transactions in the shards that this node leads.",
		one(from.Store, leadersLocks))
	held.gauge("ringfort_txn_open", "Unfinished transactions whose record is in one of these shards.", "",
		func(l locks.Stats) float64 { return float64(l.Records) })
	held.gauge("ringfort_txn_locked_keys", "Keys that are locked.", "",
		func(l locks.Stats) float64 { return float64(l.Keys) })
	held.gauge("ringfort_txn_oldest_lock_age_seconds", "Age of the oldest lock, or 0 if there is none.",
		"It is normally milliseconds. Above a few seconds, kvctl cluster status names the shard that the lock waits for.",
		func(l locks.Stats) float64 { return l.Oldest.Age.Seconds() })
	addRangeChecks(b, from)
}

func abortReasons(kv *kvserver.Server) []row[uint64] {
	t := kv.TxnStats()
	return []row[uint64]{{[]string{"conflict"}, t.Conflicts}, {[]string{"failure"}, t.Failed}}
}

// leadersLocks leaves out followers, which would count each lock again and may lag.
func leadersLocks(store *raftstore.Store) (sum locks.Stats) {
	for _, g := range store.Groups() {
		if !g.Status().Ready {
			continue
		}
		l := g.Locks().Stats()
		sum.Keys += l.Keys
		sum.Records += l.Records
		sum.Oldest.Age = max(sum.Oldest.Age, l.Oldest.Age)
	}
	return sum
}
