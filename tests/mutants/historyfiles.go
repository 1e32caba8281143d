package mutants

// historyFiles: writing and reading the change history on disk.
var historyFiles = []Mutant{
	{
		Name:  "flush-skips-history-sync",
		Bug:   "The state is flushed before its history is durable, so a power cut leaves a gap (HF2).",
		Edits: []Edit{{File: "raftstore/statedb/beforeflush.go", Old: "fs.begun.Store(true)", New: "fs.begun.Store(false)"}},
		Suite: []string{"history-recording"},
	},
	{
		Name:  "history-file-not-synced",
		Bug:   "A history file is never synced (HF2).",
		Edits: []Edit{{File: "raftstore/history/writer.go", Old: "return w.out.SyncData()", New: "return nil"}},
		Suite: []string{"history-files"},
	},
	{
		Name:  "history-name-not-synced",
		Bug:   "The name of a new history file is not synced (HF2).",
		Edits: []Edit{{File: "raftstore/history/recorder.go", Old: "if r.created {", New: "if false {"}},
		Suite: []string{"history-files"},
	},
	{
		Name:  "history-skips-a-frame",
		Bug:   "A reader passes a missing frame without noticing (HF1).",
		Edits: []Edit{{File: "raftstore/history/frame.go", Old: "if !f.follows(previous) {", New: "if false {"}},
		Suite: []string{"history-files"},
	},
	{
		Name:  "history-index-hides-a-block",
		Bug:   "A narrow watch skips a block that has its keys (HF1).",
		Edits: []Edit{{File: "raftstore/history/prefixes.go", Old: "p.blocks|blocks", New: "p.blocks"}},
		Suite: []string{"history-files"},
	},
	{
		Name:  "history-bridges-a-gap",
		Bug:   "A file continues after a snapshot as if nothing were missing (HF1).",
		Edits: []Edit{{File: "raftstore/history/recorder.go", Old: "w != nil && span.follows(w.Span)", New: "w != nil"}},
		Suite: []string{"history-files"},
	},
	{
		Name:  "history-covers-a-discard",
		Bug:   "The files cover the versions that a discard skips, so lost positions are served (HF3).",
		Edits: []Edit{{File: "raftstore/group/apply.go", Old: "if e.discard == nil { // HF3", New: "if true {"}},
		Suite: []string{"history-recording"},
	},
	{
		Name:  "merge-leaves-a-history-gap",
		Bug:   "A merge ends the history of the shard with the lower version.",
		Edits: []Edit{{File: "raftstore/group/recordhistory.go", Old: "if found {", New: "if !found {"}},
		Suite: []string{"history-recording"},
	},
}
