package metrics

import (
	"strings"

	kvv1 "github.com/ringfort/ringfort/api/kv/v1"
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/status/leasereport"
	"github.com/ringfort/ringfort/raftstore/lease"
)

func addLeases(b *catalog, from Sources) {
	requests := section(b, "Cache lease requests",
		"Gets that asked this node for a cache lease. The result is granted or the reason for the refusal.",
		rows(from.KV, leaseResults), "result")
	requests.counter("ringfort_lease_requests_total", "Requests for a lease on a key.",
		"A refused request is served as an ordinary linearizable read. docs/develop/cache.md explains each reason.",
		func(n float64) float64 { return n })

	held := section(b, "Cache leases",
		"The leases on the shards that this node leads.",
		one(from.Store, leasereport.Tables))
	held.gauge("ringfort_lease_active", "Valid leases. A client has at most one per shard.",
		"kvctl cache shows their holders.",
		func(tables []lease.Status) (leases float64) {
			for _, t := range tables {
				leases += float64(len(t.Leases))
			}
			return leases
		})

	s := section(b, "Cost of cache leases",
		"The memory that leases take on this node, and the time that they cost writers.",
		one(from.KV, (*kvserver.Server).LeaseStats))
	s.gauge("ringfort_lease_memory_bytes", "Memory accounted to leased keys.",
		"At the limit, or when one client uses an eighth of it, requests are refused as table_full.",
		func(l kvserver.LeaseStats) float64 { return float64(l.Bytes) })
	s.gauge("ringfort_lease_memory_limit_bytes", "Limit of the memory for leased keys.", "",
		func(l kvserver.LeaseStats) float64 { return float64(l.MaxBytes) })
	s.counter("ringfort_lease_revocations_total", "Revocations sent to holders, of a key or of a whole lease.", "",
		func(l kvserver.LeaseStats) float64 { return float64(l.Revocations) })
	s.counter("ringfort_lease_revocations_overdue_total", "Times that a holder did not acknowledge a revocation within 250 ms.",
		"If it rises, a paused, overloaded or disconnected client is delaying writers. kvctl cache names it.",
		func(l kvserver.LeaseStats) float64 { return float64(l.Overdue) })
	s.counter("ringfort_lease_blocked_writes_total", "Times that a write waited for a revocation or for the leases of an earlier leader.", "",
		func(l kvserver.LeaseStats) float64 { return float64(l.BlockedWrites) })
	s.counter("ringfort_lease_blocked_seconds_total", "Time that writes have waited for leases.",
		"Divided by ringfort_lease_blocked_writes_total, it should be about one round trip to a client.",
		func(l kvserver.LeaseStats) float64 { return l.BlockedTime.Seconds() })
	s.gauge("ringfort_lease_waiting_writes", "Writes that are waiting for leases.",
		"At 16,384, the node rejects further writes of leased keys as overloaded.",
		func(l kvserver.LeaseStats) float64 { return float64(l.WaitingWrites) })
}

// leaseResults has a row for every result, so that a rate sees the first refusal of each kind.
func leaseResults(kv *kvserver.Server) (rows []row[float64]) {
	for i, n := range kv.LeaseStats().Results {
		if result := kvv1.LeaseResult(i); result != kvv1.LeaseResult_LEASE_RESULT_UNSPECIFIED {
			name := strings.ToLower(strings.TrimPrefix(result.String(), "LEASE_RESULT_"))
			rows = append(rows, row[float64]{[]string{name}, float64(n)})
		}
	}
	return rows
}
