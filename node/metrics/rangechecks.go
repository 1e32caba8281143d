package metrics

import (
	"github.com/ringfort/ringfort/node/kvserver"
	"github.com/ringfort/ringfort/node/rangecheck"
)

func addRangeChecks(b *catalog, from Sources) {
	checks := section(b, "Range checks",
		"The result is passed, conflict if a key was changed or locked, or undecided after an error or a gap in the change history.",
		rows(from.KV, checkResults), "result")
	checks.counter("ringfort_range_checks_total", "Checks that this node has run for consistent scans and for ranges in transactions.",
		"If undecided rises in a healthy cluster, the change history is too short; see history-keep.",
		func(n uint64) float64 { return float64(n) })

	holds := section(b, "Range holds",
		"A hold briefly delays the writes in a busy range, so that its check can pass.",
		one(from.KV, func(kv *kvserver.Server) float64 { return kv.LockMonitor().Holds().Delay().Seconds() }))
	holds.counter("ringfort_range_held_write_seconds_total", "Total time that writes on this node have waited for holds.",
		"Its rate is the average number of waiting writes.",
		func(seconds float64) float64 { return seconds })
}

func checkResults(kv *kvserver.Server) []row[uint64] {
	c := kv.RangeChecks()
	return []row[uint64]{
		{[]string{"passed"}, c.Count(rangecheck.Unchanged)},
		{[]string{"conflict"}, c.Count(rangecheck.Changed) + c.Count(rangecheck.Locked)},
		{[]string{"undecided"}, c.Count(rangecheck.Compacted) + c.Count(0)},
	}
}
