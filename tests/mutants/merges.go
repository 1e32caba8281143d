package mutants

// merges: two shards that become one on every replica, or on none.
var merges = []Mutant{
	{
		Name:  "merged-history-mixes-transactions",
		Bug:   "A watch that replays the history from before a merge gets the ID of another transaction (WH5).",
		Edits: []Edit{{File: "node/watchhub/catchup.go", Old: "m.set.mixesTxns(selections[0].wanted)", New: "false"}},
		Suite: []string{"watchhub"},
	},
	{
		Name: "tombstone-before-flush",
		Bug:  "The log of a shard that was taken in ends before the merge is durable: after a crash the merge is applied again, and finds the other's keys deleted.",
		Edits: []Edit{{
			File: "raftstore/merge.go",
			Old:  "if err := s.keepMerge(ctx, m); err != nil {",
			New:  "if err := ctx.Err(); err != nil {",
		}},
		Suite: []string{"merges"},
	},
	{
		Name: "merged-as-the-crash-left-it",
		Bug:  "After a crash the left shard's log takes in the right one as that was on the disk, or the replica is given up, although the right one's log has the rest.",
		Edits: []Edit{{
			File: "raftstore/merge.go",
			Old:  "if now := right.Lineage(); now.Frozen() && now.Merge.Same(&m) {",
			New:  "if right.Shard() != g.Shard() {",
		}},
		Suite: []string{"merges"},
	},
	{
		Name: "frozen-for-any-merge",
		Bug:  "After a crash the right one counts as frozen while it is at the freeze of an earlier merge, which was taken back, and the left one's replica is given up.",
		Edits: []Edit{{
			File: "raftstore/merge.go",
			Old:  "if now := right.Lineage(); now.Frozen() && now.Merge.Same(&m) {",
			New:  "if right.Lineage().Frozen() {",
		}},
		Suite: []string{"merges"},
	},
	{
		Name: "right-thaws-alone",
		Bug:  "A frozen shard goes on although the merge may still come about, and what it takes then is lost (CockroachDB waits for the left range's decision).",
		Edits: []Edit{{
			File: "raftstore/group/merge.go",
			Old:  "l.Record.ArcEpoch <= s.Left.ArcEpoch ||",
			New:  "l.Record.ArcEpoch == 0 ||",
		}},
		Suite: []string{"merges"},
	},
	{
		Name: "merge-without-all",
		Bug:  "Shards are merged before every node has the right one frozen, so that a slow replica has other keys, or none (tikv#4551).",
		Edits: []Edit{{
			File: "raftstore/merge.go",
			Old:  "&& frozen.Frozen() && frozen.Merge.Same(&m) {",
			New:  "|| frozen.Frozen() {",
		}},
		Suite: []string{"merges"},
	},
	{
		Name: "time-jumps",
		Bug:  "Shards are merged whose times are an hour apart, and the deadlines of one come an hour early.",
		Edits: []Edit{{
			File: "raftstore/group/merge.go",
			Old:  "apart > limit && right.applied.Frozen() != nil || apart < -limit {",
			New:  "apart > limit && apart < -limit {",
		}},
		Suite: []string{"merges"},
	},
	{
		Name: "commit-decided-by-the-right",
		Bug:  "Whether a merge comes about depends on what the right shard is like when a replica gets there, and it may have gone on by then.",
		Edits: []Edit{{
			File: "raftstore/state/merge.go",
			Old:  "!found || !right.lineage.Frozen() || !right.lineage.Merge.Same(s) {",
			New:  "!found || !right.lineage.Frozen() {\n\t\treturn false, nil\n\t}\n\tif !right.lineage.Merge.Same(s) {",
		}},
		Suite: []string{"state"},
	},
	{
		Name: "busy-shards-merged",
		Bug:  "What was split for its load is merged for its size, and split again.",
		Edits: []Edit{{
			File: "node/controller/loads.go",
			Old:  "return limit == 0 ||",
			New:  "return limit >= 0 ||",
		}},
		Suite: []string{"sizes"},
	},
	{
		Name: "split-merge-swing",
		Bug:  "What was split for its size is merged again, and split again.",
		Edits: []Edit{{
			File: "node/controller/policy.go",
			Old:  "<= limit/mergeShare &&",
			New:  "<= 2*limit &&",
		}},
		Suite: []string{"sizes"},
	},
}
