package mutants

// purges: changes that must leave the history, and the clocks that decide when.
var purges = []Mutant{
	{
		Name:  "history-off-purges-nothing",
		Bug:   "After history-keep 0, a replayed log makes deleted values readable again (HF10).",
		Edits: []Edit{{File: "node/settings/service.go", Old: "err == nil && keep == 0", New: "err == nil && keep < 0"}},
		Suite: []string{"services"},
	},
	{
		Name:  "purge-without-flush",
		Bug:   "After a complete purge and a power cut, a weak read returns a deleted value (HF10).",
		Edits: []Edit{{File: "raftstore/group/applied/durable.go", Old: "err = a.engine.FlushWithin(ctx)", New: "err = ctx.Err()"}},
		Suite: []string{"services"},
	},
	{
		Name:  "purge-ignores-lag",
		Bug:   "A purge is complete although a replica has yet to apply the deletion (HF10).",
		Edits: []Edit{{File: "raftstore/group/applied/durable.go", Old: "if now.Version < version {", New: "if false {"}},
		Suite: []string{"services"},
	},
	{
		Name:  "purge-spares-queues",
		Bug:   "A slow watcher receives a value after its purge is complete (HF10).",
		Edits: []Edit{{File: "node/watchhub/retention.go", Old: "e.Version <= files.Purged(e.Slots)", New: "false"}},
		Suite: []string{"services"},
	},
	{
		Name:  "purge-spares-scans",
		Bug:   "A slow scan returns a value after its purge is complete (HF10).",
		Edits: []Edit{{File: "raftstore/history/keeper/purge.go", Old: "\tk.purgeViews(floors)\n", New: ""}},
		Suite: []string{"services"},
	},
	{
		Name:  "purge-ignores-cuts",
		Bug:   "A running export returns a value after its purge is complete (HF10).",
		Edits: []Edit{{File: "raftstore/cut/cut.go", Old: "if c.precedes(floors) {", New: "if false {"}},
		Suite: []string{"services"},
	},
	{
		Name:  "expired-changes-replayed",
		Bug:   "A change stays readable past history-keep while its file has newer ones (HF9).",
		Edits: []Edit{{File: "node/watchhub/catchup.go", Old: "if e.Version <= hidden {", New: "if false {"}},
		Suite: []string{"services"},
	},
	{
		Name:  "history-by-wall-clock",
		Bug:   "A node whose clock is ahead deletes its history (HF9).",
		Edits: []Edit{{File: "raftstore/group/role/time.go", Old: "told.At(reached.Mono)", New: "r.shared.Clock.WallMicros()"}},
		Suite: []string{"services"},
	},
	{
		Name:  "slow-clock-decides-round",
		Bug:   "One slow clock holds shard time back, although all voters are up (T1).",
		Edits: []Edit{{File: "raftstore/group/readindex/round.go", Old: " && !r.awaitsClocksLocked(p)", New: ""}},
		Suite: []string{"services"},
	},
	{
		Name:  "only-leaders-discard",
		Bug:   "Tokens of lost writes are accepted unless the leader has --allow-stale-data (V1).",
		Edits: []Edit{{File: "raftstore/group/discard.go", Old: "leader.Term == g.openedTerm", New: "leader.Term >= g.openedTerm"}},
		Suite: []string{"discards"},
	},
}
