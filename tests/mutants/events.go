package mutants

// events has the bugs in expirations, previous values and watches from a time.
var events = []Mutant{
	{
		Name:  "put-hides-expiration",
		Bug:   "A plain put replaces an expired key without an event, unless the replica has restarted.",
		Edits: []Edit{{File: "raftstore/state/machine.go", Old: "m.deadlines.added(slot, v.Expires)", New: ""}},
		Suite: []string{"state"},
	},
	{
		Name:  "merge-keeps-cached-deadlines",
		Bug:   "After a merge, a plain put misses the expiration of a key from the other shard.",
		Edits: []Edit{{File: "raftstore/state/merge.go", Old: "m.deadlines = firstDeadlines{}", New: ""}},
		Suite: []string{"state"},
	},
	{
		Name:  "scan-passes-entry-in-flight",
		Bug:   "A scan hides a key that an earlier entry then replaces without an expiration.",
		Edits: []Edit{{File: "raftstore/group/writes/scantime.go", Old: "limit = min(limit, p.stamp)", New: ""}},
		Suite: []string{"events"},
	},
	{
		Name:  "scan-time-outruns-its-locks",
		Bug:   "A scan hides a key that a transaction has locked before its deadline (EV1).",
		Edits: []Edit{{File: "raftstore/group/applied/open.go", Old: "info.Version = applied.LastVersion", New: "info.Version, info.ShardTime = applied.LastVersion, max(info.ShardTime, applied.ShardTime)"}},
		Suite: []string{"history-recording"},
	},
	{
		Name:  "previous-value-skips-a-section",
		Bug:   "A key that one transaction changes in two versions gets the same previous value twice.",
		Edits: []Edit{{File: "raftstore/state/previous.go", Old: "latest[string(c.Key)] = c", New: ""}},
		Suite: []string{"state"},
	},
	{
		Name:  "since-names-one-shards-floor",
		Bug:   "A watch from a time that is too early names a time that other shards do not retain.",
		Edits: []Edit{{File: "client/watch_since.go", Old: "RetainedSince.After(", New: "RetainedSince.Before("}},
		Suite: []string{"kvtest"},
	},
}
