package metrics

import (
	"github.com/ringfort/ringfort/node/data/kvserver"
	"github.com/ringfort/ringfort/node/data/rangecheck"
	"github.com/ringfort/ringfort/node/data/readsnapshots"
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

	kept := section(b, "Kept snapshots", "A node keeps a snapshot for a long scan, a slow View, an explicit snapshot, or the later pages of a listing.",
		one(from.KV, (*kvserver.Server).KeptSnapshots))
	kept.gauge("ringfort_kept_snapshots", "Snapshots that readers have opened on this node, and that have not expired.",
		"An abandoned one counts for a minute if it is that of a scan or a listing, and otherwise for five.", func(s readsnapshots.Stats) float64 { return float64(s.Kept) })
	kept.counter("ringfort_kept_snapshots_refused_total", "Snapshots that were not kept, because the node or the user had too many.",
		"It rises only if all that could give way are being read; run fewer scans at once.", func(s readsnapshots.Stats) float64 { return float64(s.Refused) })
	kept.counter("ringfort_kept_snapshots_evicted_total", "Snapshots that have given way to newer ones before their readers had finished.",
		"This is harmless if they were abandoned, as those of first pages often are.", func(s readsnapshots.Stats) float64 { return float64(s.Evicted) })
	kept.counter("ringfort_kept_snapshot_limit_misses_total", "Reads whose snapshot had given way to newer ones.",
		"If it rises, close snapshots after use, or give applications their own users.", func(s readsnapshots.Stats) float64 { return float64(s.LimitMisses) })
	kept.counter("ringfort_kept_snapshot_misses_total", "Reads whose snapshot was gone.",
		"The causes are idle readers, limits, restarts, purges and low disk space.", func(s readsnapshots.Stats) float64 { return float64(s.Missed) })
}

func checkResults(kv *kvserver.Server) []row[uint64] {
	c := kv.RangeChecks()
	return []row[uint64]{
		{[]string{"passed"}, c.Count(rangecheck.Unchanged)},
		{[]string{"conflict"}, c.Count(rangecheck.Changed) + c.Count(rangecheck.Locked)},
		{[]string{"undecided"}, c.Count(rangecheck.Compacted) + c.Count(0)},
	}
}
