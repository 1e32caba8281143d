package mutants

// discards: histories that a repair gives up.
var discards = []Mutant{
	{
		Name:  "recovery-continues-history",
		Bug:   "A recovered shard continues below the lost versions, so watches, backups and caches keep the lost writes.",
		Edits: []Edit{{File: "raftstore/recover.go", Old: "case g.store.Level() >= shardmap.HistoryLevel:", New: "case false:"}},
		Suite: []string{"discards"},
	},
	{
		Name:  "discard-keeps-watches",
		Bug:   "Watches pass a discard as if it were an entry without changes.",
		Edits: []Edit{{File: "raftstore/apply.go", Old: "g.changes.Load().Reset(g.machine.LastVersion())", New: "g.changes.Load().Append(e.changed, g.machine.LastVersion())"}},
		Suite: []string{"discards"},
	},
	{
		Name:  "rebuild-continues-history",
		Bug:   "Rebuilding a diverged replica leaves its writes in the copies that watches keep.",
		Edits: []Edit{{File: "node/controller/rebuild.go", Old: "&& hasDiverged(s)", New: "&& false"}},
		Suite: []string{"discards"},
	},
	{
		Name:  "discard-loses-lead",
		Bug:   "A shard whose versions are ahead of the clock issues the lost versions again.",
		Edits: []Edit{{File: "raftstore/state/discard.go", Old: "p.ShardTime + lead", New: "max(p.ShardTime, p.LastVersion, lead)"}},
		Suite: []string{"state"},
	},
}
