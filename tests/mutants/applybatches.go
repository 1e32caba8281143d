package mutants

// applyBatches has the bugs in applying many entries at once.
var applyBatches = []Mutant{
	{
		Name:  "batch-passes-the-commit-index",
		Bug:   "After a pause, a follower applies entries that are not committed.",
		Edits: []Edit{{File: "raftstore/group/applybatch/collector.go", Old: "released, _ := c.env.Released()", New: "released, _ := c.env.Log.LastIndex()"}},
		Suite: []string{"apply-batches"},
	},
	{
		Name:  "batch-keeps-an-outdated-page",
		Bug:   "A page of the request table that is rewritten within its batch is stored in its first form.",
		Edits: []Edit{{File: "raftstore/state/pagewriter.go", Old: "pw.held[at] = encoded", New: "_ = at"}},
		Suite: []string{"state"},
	},
	{
		Name: "append-writes-a-second-record",
		Bug:  "Each entry costs another record in the log database.",
		Edits: []Edit{{
			File: "raftstore/logstore/writer.go",
			Old:  "b.must(d.Finish())",
			New:  "b.must(d.Finish())\nb.must(b.Delete(entryKey(0, 0), nil))",
		}},
		Suite: []string{"entry-budget"},
	},
}
