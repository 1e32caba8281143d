package mutants

// discards: histories that a repair gives up.
var discards = []Mutant{
	{
		Name:  "recovery-continues-history",
		Bug:   "A recovered shard continues below the lost versions, so watches, backups and caches keep the lost writes.",
		Edits: []Edit{{File: "raftstore/group/recover.go", Old: "DiscardedHistory.EnabledAt(g.engine.ClusterVersion())", New: "DiscardedHistory.EnabledAt(0)"}},
		Suite: []string{"discards"},
	},
	{
		Name:  "discard-keeps-watches",
		Bug:   "Watches pass a discard as if it were an entry without changes.",
		Edits: []Edit{{File: "raftstore/group/apply.go", Old: "g.changes.Load().Reset(g.machine.LastVersion())", New: "g.changes.Load().Append(e.changed, g.machine.LastVersion())"}},
		Suite: []string{"discards"},
	},
	{
		Name:  "rebuild-continues-history",
		Bug:   "Rebuilding a diverged replica leaves its writes in the copies that watches keep.",
		Edits: []Edit{{File: "node/controller/rebuild.go", Old: "&& hasDiverged(s)", New: "&& false"}},
		Suite: []string{"discards"},
	},
	{
		Name:  "given-up-replica-deleted",
		Bug:   "A returning node deletes the last copy of the writes that a recovery gave up (RC7).",
		Edits: []Edit{{File: "node/recovery/givenup.go", Old: "current.MemberEpoch >= local.MemberEpoch+Margin/2", New: "false"}},
		Suite: []string{"operator"},
	},
	{
		Name:  "set-aside-without-log",
		Bug:   "A set-aside replica lacks the writes that were only in its log (RC7).",
		Edits: []Edit{{File: "raftstore/setaside/save.go", Old: "if log == nil {", New: "if true {"}},
		Suite: []string{"operator"},
	},
	{
		Name:  "merged-replica-deleted",
		Bug:   "A replica that a recovery gave up is deleted if its shard has been merged since (RC7).",
		Edits: []Edit{{File: "node/replicas/retire.go", Old: "store.SetAside(ctx, rec, r.ID, recovery.ReasonDisplaced)", New: "store.Retire(ctx, rec.Shard, r.ID)"}},
		Suite: []string{"operator"},
	},
	{
		Name:  "lost-schedule-runs",
		Bug:   "A backup schedule that a recovery has lost is displayed as running.",
		Edits: []Edit{{File: "node/backupjob/job.go", Old: "j.lossOf(entry) != nil", New: "false"}},
		Suite: []string{"operator"},
	},
	{
		Name:  "discard-loses-lead",
		Bug:   "A shard whose versions are ahead of the clock issues the lost versions again.",
		Edits: []Edit{{File: "raftstore/state/discard.go", Old: "p.ShardTime + lead", New: "max(p.ShardTime, p.LastVersion, lead)"}},
		Suite: []string{"state"},
	},
}
