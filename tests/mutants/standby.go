package mutants

// standby: disaster recovery with a second cluster (ADR 0098).
var standby = []Mutant{
	{
		Name:  "standby-repeats-a-round",
		Bug:   "A batch that is sent again is applied again (SB1).",
		Edits: []Edit{{File: "raftstore/state/replay.go", Old: "\tcase cursor.finished(r.Number):\n", New: "\tcase cursor.round == r.Number && len(ops) > 0:\n\tcase cursor.finished(r.Number):\n"}},
		Suite: []string{"standby-faults"},
	},
	{
		Name:  "standby-skips-held-changes",
		Bug:   "The changes that wait for the rest of a transaction are never applied (SB1).",
		Edits: []Edit{{File: "cluster/backup/tail.go", Old: "Segments: slices.Clone(c.Held), ", New: ""}},
		Suite: []string{"standby-faults"},
	},
	{
		Name:  "standby-skips-a-gap",
		Bug:   "A standby continues after a missing segment (SB1).",
		Edits: []Edit{{File: "cluster/backup/tail.go", Old: ", adds && !positionOf(s.From).within(c.Read):", New: ":"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-divides-a-transaction",
		Bug:   "A promoted standby has half of a transfer (SB2).",
		Edits: []Edit{{File: "cluster/backup/tail.go", Old: "min(limits[slot], to.Read.at(slot))", New: "to.Read.at(slot)"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-expires-keys",
		Bug:   "A key expires before the change that extends its TTL arrives (SB3).",
		Edits: []Edit{{File: "raftstore/state/decide.go", Old: " || d.m.site.mode == Standby", New: ""}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-ignores-the-lead",
		Bug:   "Fencing tokens fall if the primary's clocks were ahead (SB4).",
		Edits: []Edit{{File: "node/standby/promote.go", Old: "t.now().Add(t.Cursor.Lead)", New: "t.now()"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-demotes-unsealed",
		Bug:   "A node with an old map accepts a write after the demotion (SB5).",
		Edits: []Edit{{File: "node/standby/demote.go", Old: "{Mode: state.Sealed", New: "{Mode: state.Serving"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-demotes-amid-a-commit",
		Bug:   "A demotion ends before a committed transaction is applied (SB5).",
		Edits: []Edit{{File: "raftstore/group/site.go", Old: "s.Mode != state.Sealed ||", New: "true ||"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-misses-a-cancellation",
		Bug:   "A promotion claims to have every write of a primary that has reopened (SB5).",
		Edits: []Edit{{File: "node/standby/promote.go", Old: "= t.staysDemoted(ctx)", New: "= true"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-keeps-an-old-demotion",
		Bug:   "The segments of a restarted recording make a canceled demotion look recent (SB5).",
		Edits: []Edit{{File: "cluster/backup/tail.go", Old: "newest || s.Site.Epoch > have.Epoch", New: "s.Site.Epoch >= have.Epoch"}},
		Suite: []string{"standby-segments"},
	},
	{
		Name:  "standby-records-an-old-demotion",
		Bug:   "A recording that catches up after a cancellation still marks its segments as final (SB5).",
		Edits: []Edit{{File: "cluster/backup/site.go", Old: "info.Final && info.Epoch == f.reachedSite.Epoch", New: "f.reachedSite.Final"}},
		Suite: []string{"standby-segments"},
	},
	{
		Name:  "standby-doubts-a-slow-clock",
		Bug:   "A planned switch is refused if the primary's clocks are behind, while neither site serves.",
		Edits: []Edit{{File: "node/standby/promote.go", Old: "== last || t.Cursor.Final()", New: "== last || t.final(t.now())"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-cancels-past-a-notice",
		Bug:   "A forced cancellation reopens a primary that was replaced while it waited (SB5).",
		Edits: []Edit{{File: "node/standby/demote.go", Old: `if t.site.Successor != "" {`, New: `if t.site.Successor != "" && !force {`}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-loads-as-stopped",
		Bug:   "A load that has resumed is shown as stopped until it ends.",
		Edits: []Edit{{File: "node/standby/follow.go", Old: "s.at == began", New: "true || s.at == began"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-drops-its-backlog",
		Bug:   "One failed request makes a forced promotion skip changes that it could read (SB1).",
		Edits: []Edit{{File: "node/standby/promote.go", Old: ` && !t.changesAreReadable(ctx)`, New: ""}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-misses-a-rival",
		Bug:   "Two standbys are promoted within seconds, without a warning.",
		Edits: []Edit{{File: "node/standby/promote.go", Old: `if successor == "" {`, New: "if false {"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-follows-an-old-version",
		Bug:   "A standby follows a primary that would ignore its promotion.",
		Edits: []Edit{{File: "node/backupjob/changes.go", Old: `feature.Standby.EnabledAt(m.Level())`, New: "feature.Standby.EnabledAt(m.Level()) || true"}},
		Suite: []string{"standby"},
	},
	{
		Name:  "standby-announces-a-rehearsal",
		Bug:   "A rehearsal stops the primary (SB6).",
		Edits: []Edit{{File: "node/standby/promote.go", Old: " || t.Promotion.Rehearsal || ", New: " || "}},
		Suite: []string{"standby"},
	},
}
