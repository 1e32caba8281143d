package metrics

import (
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/rangecheck"
	"github.com/ringfort/ringfort/raftstore/holds"
)

func addRangeChecks(b *catalog, from Sources) {
	checks := section(b, "Range checks",
		"The result is unchanged, changed, locked, compacted or error.",
		rows(from.KV, checkResults), "result")
	checks.counter("ringfort_range_checks_total", "Checks that this node has run for consistent scans and for ranges in transactions.",
		"Clients retry after changed and locked. If compacted rises, the change history is too short for them; see history-keep.",
		func(n uint64) float64 { return float64(n) })

	s := section(b, "Range holds",
		"A hold briefly delays the writes in a busy range, so that its check can pass. Every node counts each hold.",
		one(from.KV, func(kv *kvserver.Server) holds.Stats { return kv.LockMonitor().Holds().Stats() }))
	s.counter("ringfort_range_holds_total", "Holds that were placed.", "",
		func(h holds.Stats) float64 { return float64(h.Placed) })
	s.counter("ringfort_range_holds_postponed_total", "Times that a hold had to wait because its user had reached a limit.",
		"If it rises, a user reads busy ranges so often that its readers wait for the writers.",
		func(h holds.Stats) float64 { return float64(h.Refused) })
	s.counter("ringfort_range_held_writes_total", "Writes that waited for a hold.", "",
		func(h holds.Stats) float64 { return float64(h.DelayedWrites) })
	s.counter("ringfort_range_held_write_seconds_total", "Time that those writes waited in total.", "",
		func(h holds.Stats) float64 { return h.Delay.Seconds() })
}

func checkResults(kv *kvserver.Server) []row[uint64] {
	c := kv.RangeChecks()
	return []row[uint64]{
		{[]string{"unchanged"}, c.Count(rangecheck.Unchanged)}, {[]string{"changed"}, c.Count(rangecheck.Changed)},
		{[]string{"locked"}, c.Count(rangecheck.Locked)}, {[]string{"compacted"}, c.Count(rangecheck.Compacted)},
		{[]string{"error"}, c.Count(0)},
	}
}
