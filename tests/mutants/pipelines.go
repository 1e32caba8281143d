package mutants

// pipelines: the groups in which Redis commands commit (GC1 to GC8).
var pipelines = []Mutant{
	{
		Name: "redis-group-ignores-conflict",
		Bug:  "A group replies although its comparisons have failed (GC1).",
		Edits: []Edit{{
			File: "node/resp/engine/group.go",
			Old:  "case command.Conflict(answer):",
			New:  "case false:",
		}},
		Suite: []string{"redis-engine", "redis"},
	},
	{
		Name: "redis-group-repeated-in-doubt",
		Bug:  "The commands of a group with an unknown outcome are run again (GC2).",
		Edits: []Edit{{
			File: "node/resp/engine/group.go",
			Old:  "case answer.Error.GetKind() == kvv1.ErrorKind_ERROR_KIND_OUTCOME_UNKNOWN:",
			New:  "case false:",
		}},
		Suite: []string{"redis-engine", "redis"},
	},
	{
		Name: "redis-group-keeps-declined-writes",
		Bug:  "A declined job's writes are committed with its group (GC2).",
		Edits: []Edit{{
			File: "node/resp/command/sharedview.go",
			Old:  "*saved.at = saved.was",
			New:  "_ = saved",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-group-shows-undeclared-keys",
		Bug:  "A script uses the keys of other commands in its group unchecked (GC3).",
		Edits: []Edit{{
			File: "node/resp/command/view.go",
			Old:  "e != nil && e.step == v.steps",
			New:  "e != nil",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-view-ignores-replies",
		Bug:  "A script commits although its commands on collections now have other replies (RP4).",
		Edits: []Edit{{
			File: "node/resp/command/viewcollections.go",
			Old:  "checked || reply.Kind",
			New:  "reply.Kind",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-group-skips-permissions",
		Bug:  "A group serves commands that their connection may not run (GC3).",
		Edits: []Edit{{
			File: "node/resp/engine/job.go",
			Old:  "return j.session.executor.Permits(",
			New:  "return true || j.session.executor.Permits(",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-group-ignores-lost-shard",
		Bug:  "A group commits on a shard that has not answered its read (GC4).",
		Edits: []Edit{{
			File: "node/resp/engine/shared.go",
			Old:  "if len(failed) > 0 {",
			New:  "if false {",
		}},
		Suite: []string{"redis-engine"},
	},
	{
		Name: "redis-group-merges-writes",
		Bug:  "Watches see only the last value that a group gives a key (GC5).",
		Edits: []Edit{{
			File: "node/resp/command/journal.go",
			Old:  "NewVersion = true",
			New:  "NewVersion = false",
		}},
		Suite: []string{"redis"},
	},
	{
		Name: "redis-group-rewrites-across-slots",
		Bug:  "A group with one version writes a key twice, so watches miss the first write (GC5).",
		Edits: []Edit{
			{File: "node/resp/command/journal.go", Old: "!j.enabled || ", New: ""},
			{File: "node/resp/engine/job.go", Old: "if j.wouldRewrite(c, manySlots) {", New: "if false {"},
		},
		Suite: []string{"redis"},
	},
	{
		Name:  "sections-share-an-id",
		Bug:   "A restore takes the parts of different commands for one whole transaction (TX12).",
		Edits: []Edit{{File: "raftstore/state/sections.go", Old: "attempt.ofSection(section)", New: "attempt"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "sections-out-of-order",
		Bug:   "A shard's changes are ordered by slot instead of version, so watches skip some (TX12).",
		Edits: []Edit{{File: "raftstore/state/sections.go", Old: "if len(slots) > 1 {", New: "if false {"}},
		Suite: []string{"txn-rules"},
	},
	{
		Name:  "redis-group-spans-shards",
		Bug:   "Pipelined writes of single keys lock them across shards (GC6).",
		Edits: []Edit{{File: "node/resp/engine/job.go", Old: "mixed && (j.writes || c.Writes)", New: "false"}},
		Suite: []string{"redis"},
	},
	{
		Name:  "redis-group-leaves-its-shards",
		Bug:   "A script draws its group into another shard (GC6).",
		Edits: []Edit{{File: "node/resp/engine/shared.go", Old: "if !inScope {", New: "if false && !inScope {"}},
		Suite: []string{"redis"},
	},
	{
		Name:  "redis-family-widens-its-group",
		Bug:   "A script on a busy collection draws other connections into another shard (GC6).",
		Edits: []Edit{{File: "node/resp/engine/widening.go", Old: "if !g.manyClients {", New: "if true {"}},
		Suite: []string{"redis"},
	},
	{
		Name:  "redis-turn-waits-for-silent-shard",
		Bug:   "Each script on a silent shard holds up its queue (GC7).",
		Edits: []Edit{{File: "node/resp/engine/turn.go", Old: "if suspected {", New: "if false {"}},
		Suite: []string{"redis"},
	},
	{
		Name:  "redis-group-shares-pops",
		Bug:   "A pop in doubt holds the other connections of its group (GC8).",
		Edits: []Edit{{File: "node/resp/engine/group.go", Old: "manyClients = len(jobs) > 1", New: "manyClients = false"}},
		Suite: []string{"redis"},
	},
	{
		Name:  "redis-group-mixes-moves",
		Bug:   "A move in doubt holds a connection that only pushes (GC8).",
		Edits: []Edit{{File: "node/resp/engine/job.go", Old: " && j.onlyMoves == first.onlyMoves", New: ""}},
		Suite: []string{"redis"},
	},
	{
		Name:  "redis-group-ignores-revocation",
		Bug:   "A group commits the write of a token that was revoked during its read (GC3).",
		Edits: []Edit{{File: "node/resp/engine/shared.go", Old: "g.declineIf((*job).forbidden)", New: ""}},
		Suite: []string{"redis"},
	},
	{
		Name:  "redis-group-outruns-cache-leases",
		Bug:   "Only the first version of a transaction waits for cache leases (GC5).",
		Edits: []Edit{{File: "raftstore/lease/gate.go", Old: "if !visit(&branch[i]) {", New: "if branch[i].NewVersion || !visit(&branch[i]) {"}},
		Suite: []string{"redis"},
	},
	{
		Name:  "redis-group-shares-its-error",
		Bug:   "A command gets the error of a commit that it has only shared (GC2).",
		Edits: []Edit{{File: "node/resp/engine/group.go", Old: "g.fail(firstRefusal(answer))", New: "g.reportDoubt(firstRefusal(answer))"}},
		Suite: []string{"redis-engine"},
	},
	{
		Name:  "redis-retry-is-not-charged",
		Bug:   "The values from which a view starts after a conflict are not charged.",
		Edits: []Edit{{File: "node/resp/engine/group.go", Old: "g.restart(current...)", New: "g.restart()"}},
		Suite: []string{"redis-engine"},
	},
	{
		Name:  "redis-torn-script-unconfirmed",
		Bug:   "A script returns elements from different moments (RP5).",
		Edits: []Edit{{File: "node/resp/command/viewqueries.go", Old: "cmd.Accepts(a.Value)", New: "cmd != nil"}},
		Suite: []string{"redis-views"},
	},
	{
		Name:  "redis-reading-script-starves",
		Bug:   "A script that reads a busy collection loses every race (RP7).",
		Edits: []Edit{{File: "node/resp/command/viewqueries.go", Old: "return q.answer", New: "return nil"}},
		Suite: []string{"redis"},
	},
}
