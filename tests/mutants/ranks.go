package mutants

// ranks: what keeps the rank index right, and a shard responsive while the index is built.
var ranks = []Mutant{
	{
		Name:  "rank-index-misses-new-scores",
		Bug:   "A member whose score changes stays counted at its old place (CO7).",
		Edits: []Edit{{File: "internal/collection/elements.go", Old: "\n\tr.recount(key, -1)", New: ""}},
		Suite: []string{"rank-index"},
	},
	{
		Name:  "unindexed-rank-holds-up-the-shard",
		Bug:   "Without its index, a command walks a whole collection in the apply loop (CO7).",
		Edits: []Edit{{File: "internal/collection/ranks.go", Old: "r.unindexed && r.cmd.Patient", New: "r.unindexed"}},
		Suite: []string{"rank-index"},
	},
	{
		Name:  "write-overtakes-an-unindexed-one",
		Bug:   "The next write of a pipeline is applied while an earlier one waits for a rank index (CO7).",
		Edits: []Edit{{File: "raftstore/state/machine.go", Old: " || results[i-1].Verdict == Unindexed", New: ""}},
		Suite: []string{"rank-builds"},
	},
	{
		Name:  "rank-index-is-built-under-a-lock",
		Bug:   "A rank index appears after a vote, so that the commit has another cost (CO7).",
		Edits: []Edit{{File: "raftstore/state/step.go", Old: "o.Kind == OpReclaim ||", New: "o.Kind == OpReclaim || o.Kind == OpBuildRanks ||"}},
		Suite: []string{"rank-builds"},
	},
}
