package mutants

// churn: small collections in their head, and the gaps that reads skip.
var churn = []Mutant{
	{
		Name:  "intent-takes-the-newest-rules",
		Bug:   "A transaction that is resolved after an upgrade does something other than it voted for (CO1).",
		Edits: []Edit{{File: "raftstore/state/twophase.go", Old: "\td.rules = intent.Rules\n", New: ""}},
		Suite: []string{"inline"},
	},
	{
		Name:  "old-entries-write-inline-heads",
		Bug:   "A node stores a head that the other replicas of a mixed cluster do not have (CO1).",
		Edits: []Edit{{File: "internal/collection/inline.go", Old: "r.rules >= Rules5 && ", New: ""}},
		Suite: []string{"inline"},
	},
	{
		Name:  "inline-elements-are-not-measured",
		Bug:   "Small hashes can grow while disk space is low (AD2).",
		Edits: []Edit{{File: "raftstore/state/growth.go", Old: "\tbytes += head.SizeAsRecords()\n", New: ""}},
		Suite: []string{"inline"},
	},
	{
		Name:  "gaps-hide-concurrent-writes",
		Bug:   "A read skips an element that was committed just before it began (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/gaps/view.go", Old: "cut(&v.gaps, v.unseen, end)", New: "cut(&v.gaps, end, end)"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "stale-gaps-are-published",
		Bug:   "A slow read publishes a gap into which an element has been written meanwhile (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/gaps/view.go", Old: "cut(&found, v.start, end)", New: "cut(&found, end, end)"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "gaps-are-found-during-an-ingest",
		Bug:   "A gap from just before a snapshot hides its elements (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/gaps/cache.go", Old: " || c.bypasses > 0", New: ""}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "gaps-survive-a-snapshot",
		Bug:   "A replica skips the elements that a snapshot has put into a gap (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/excise.go", Old: "db.gaps.Bypass(ingest)", New: "ingest()"}},
		Suite: []string{"gap-writers"},
	},
	{
		Name:  "reads-pass-every-tombstone",
		Bug:   "A collection becomes slower with each element that is deleted from it.",
		Edits: []Edit{{File: "raftstore/statedb/gaps/view.go", Old: "return points >= minPoints && ", New: "return points >= 1<<40 && "}},
		Suite: []string{"command-costs"},
	},
}
