package mutants

// historyLimits: how much of the change history a node keeps.
var historyLimits = []Mutant{
	{
		Name:  "history-counts-as-used-space",
		Bug:   "A node refuses writes and snapshots for space that only the history takes (HF7).",
		Edits: []Edit{{File: "raftstore/diskspace/guard.go", Old: "free := avail + expendable", New: "free := avail + 0*expendable"}},
		Suite: []string{"history-space"},
	},
	{
		Name:  "history-outlasts-the-ballast",
		Bug:   "A write that meets a full disk or a quota does not get the space of the history (HF7).",
		Edits: []Edit{{File: "raftstore/diskspace/guard.go", Old: "g.shedWhenFull)", New: "func() {})"}},
		Suite: []string{"history-space"},
	},
	{
		Name:  "history-prevents-a-start",
		Bug:   "A node waits for space to start, although it could delete history (HF7).",
		Edits: []Edit{{File: "raftstore/storage/open.go", Old: "e.space.SetExpendable(e.unopenedHistory())", New: ""}},
		Suite: []string{"services"},
	},
	{
		Name:  "history-trimmed-by-a-default",
		Bug:   "A node that does not know the cluster's settings yet deletes history by its own (HF8).",
		Edits: []Edit{{File: "node/settings.go", Old: "Provisional: m == nil || ", New: "Provisional: "}},
		Suite: []string{"services"},
	},
}
