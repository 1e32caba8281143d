package mutants

// deleteJobs: range deletes that the cluster runs.
var deleteJobs = []Mutant{
	{
		Name:  "job-deletes-newer-keys",
		Bug:   "A delete job removes keys that were written after its start (DJ1).",
		Edits: []Edit{{File: "node/deletejob/worker.go", Old: "case req.Spec.IncludeChanged:", New: "case req.Spec.IncludeChanged, item.Version > req.Part.Version:"}},
		Suite: []string{"delete-job-sim"},
	},
	{
		Name:  "job-deletes-unconditionally",
		Bug:   "A delete job removes a key that was written after its scan (DJ1).",
		Edits: []Edit{{File: "node/deletejob/worker.go", Old: "kvop.IfWrittenBy, req.Part.Version", New: "kvop.IfWrittenBy, 2*req.Part.Version"}},
		Suite: []string{"services"},
	},
	{
		Name:  "job-passes-refused-deletes",
		Bug:   "A delete job continues after a batch that was refused (DJ2).",
		Edits: []Edit{{File: "node/deletejob/worker.go", Old: "err != nil || passed < len(page.Items)", New: "false"}},
		Suite: []string{"services"},
	},
	{
		Name:  "job-starts-twice",
		Bug:   "A retried start adds a second delete job (DJ3).",
		Edits: []Edit{{File: "node/deletejob/table.go", Old: "\t\treturn nil, nil\n", New: ""}},
		Suite: []string{"services"},
	},
	{
		Name:  "job-outlives-permission",
		Bug:   "A delete job whose user has lost the permission waits until it is granted again (DJ4).",
		Edits: []Edit{{File: "node/deletejob/runner.go", Old: "return failure(errNoPermission)", New: "return nil"}},
		Suite: []string{"services"},
	},
	{
		Name:  "job-ignores-repairs",
		Bug:   "A delete job reports success although a repair may have undone its deletes (DJ4).",
		Edits: []Edit{{File: "node/deletejob/runner.go", Old: "repair > r.adopted.LastRepair", New: "repair < r.adopted.LastRepair"}},
		Suite: []string{"services"},
	},
	{
		Name:  "job-yields-to-itself",
		Bug:   "A delete job takes its own deletes for the requests of clients.",
		Edits: []Edit{{File: "node/deletejob/worker.go", Old: "ServeBulkBatch", New: "ServeBatch"}},
		Suite: []string{"services"},
	},
	{
		Name:  "job-spares-renewed-keys",
		Bug:   "A new TTL spares a key (DJ1).",
		Edits: []Edit{{File: "raftstore/state/decide.go", Old: "d.rules >= Rules7 && written != version", New: "false"}},
		Suite: []string{"services"},
	},
}
