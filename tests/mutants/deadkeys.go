package mutants

// deadKeys: the bounds of scans, and the gaps that they skip.
var deadKeys = []Mutant{
	{
		Name:  "commits-leave-gaps-whole",
		Bug:   "A scan skips a key that was put into a known gap (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/gaps/cache.go", Old: "\tgaps.cutSets(commit)\n", New: ""}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "unfinished-commits-count-as-seen",
		Bug:   "A gap hides a key that was announced before the scan began, and shown only later (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/gaps/view.go", Old: "start: c.settled.Load()", New: "start: c.journal.end.Load()"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "gaps-miss-the-latest-commits",
		Bug:   "A gap hides a key that was announced while the gap was being published (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/gaps/cache.go", Old: "cut(found, position, c.journal.end.Load())", New: "cut(found, position, position)"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "deletes-hide-earlier-writers",
		Bug:   "A delete closes a gap over a key that an overlapping commit has set after it (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/gaps/cache.go", Old: "cut(&gaps, v.start, position)", New: "cut(&gaps, position, position)"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "deletes-hide-later-writers",
		Bug:   "A delete closes a gap over a key that the next commit has set again (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/gaps/cache.go", Old: "cut(&gaps, after, c.journal.end.Load())", New: "cut(&gaps, after, after)"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "a-batch-hides-its-own-put",
		Bug:   "A key that one batch deletes and puts again stays in a gap (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/gaps/set.go", Old: "(e.kind != keySet || s.owned)", New: "e.kind != keySet"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "a-lost-journal-counts-as-empty",
		Bug:   "An old view trusts its gaps, although it cannot know what was written since (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/gaps/journal.go", Old: "chunks[0].start {\n\t\treturn false", New: "chunks[0].start {\n\t\treturn true"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "a-failed-read-finds-a-gap",
		Bug:   "The keys of an unreadable table stay hidden when it can be read again (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/gaps/cursor.go", Old: "if c.it.Error() != nil {", New: "if c.it.Error() != nil && false {"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "the-journal-grows-for-ever",
		Bug:   "A node keeps every key that it has ever written in memory.",
		Edits: []Edit{{File: "raftstore/statedb/gaps/journal.go", Old: " <= journalBytes {", New: " <= journalBytes<<10 {"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "a-busy-queue-loses-its-gap",
		Bug:   "The consumer of a queue passes all its tombstones again and again.",
		Edits: []Edit{{File: "raftstore/statedb/gaps/cache.go", Old: "min(extended, max(c.debt.Load(), 0))", New: "0*extended"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "unused-gaps-stay-for-ever",
		Bug:   "After one scan of many deleted keys, every put searches thousands of gaps until the node restarts.",
		Edits: []Edit{{File: "raftstore/statedb/gaps/cache.go", Old: "c.debt.Add(int64(jumps))", New: "c.debt.Add(int64(0*jumps))"}},
		Suite: []string{"gaps"},
	},
	{
		Name:  "plain-puts-leave-gaps-whole",
		Bug:   "A scan skips a string that was put among deleted keys (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/batch.go", Old: "\tb.gaps.Set(key)\n", New: ""}},
		Suite: []string{"gap-writers"},
	},
	{
		Name:  "index-entries-leave-gaps-whole",
		Bug:   "A scan without a hash tag skips a key that was put among deleted ones (GP1).",
		Edits: []Edit{{File: "raftstore/statedb/batch.go", Old: "\tb.gaps.Set(k)\n", New: "\tif state.IsElement(k) {\n\t\tb.gaps.Set(k)\n\t}\n"}},
		Suite: []string{"gap-writers"},
	},
	{
		Name:  "snapshots-use-newer-gaps",
		Bug:   "A snapshot lacks the keys that were deleted after it was taken (GP1).",
		Edits: []Edit{{File: "raftstore/scans/kept.go", Old: "iterators.Gaps = k.gaps.NewView()", New: ""}},
		Suite: []string{"scan-costs"},
	},
	{
		Name:  "snapshots-forget-their-gaps",
		Bug:   "Every scan of a snapshot passes the same deleted keys.",
		Edits: []Edit{{File: "raftstore/statedb/gaps/view.go", Old: "\t\tv.shared.add(&found)\n", New: ""}},
		Suite: []string{"scan-costs"},
	},
	{
		Name:  "scans-keep-their-gaps",
		Bug:   "Every scan passes the same deleted keys, so an outbox becomes slower with each message.",
		Edits: []Edit{{File: "raftstore/group/applied/pin.go", Old: "\tv.mu.Gaps.Publish()\n", New: ""}},
		Suite: []string{"scan-costs"},
	},
	{
		Name:  "scans-run-past-their-range",
		Bug:   "A scan with a hash tag pays for the deleted keys beside its prefix.",
		Edits: []Edit{{File: "raftstore/state/scan/bounds.go", Old: "if p.bounder == nil {", New: "if p.bounder == nil || true {"}},
		Suite: []string{"scan-costs"},
	},
	{
		Name:  "sweeps-pass-every-tombstone",
		Bug:   "Each expiration in a slot passes the index entries of all earlier ones.",
		Edits: []Edit{{File: "raftstore/statedb/walk.go", Old: "\tdefer view.Publish()\n", New: ""}},
		Suite: []string{"scan-costs"},
	},
}
