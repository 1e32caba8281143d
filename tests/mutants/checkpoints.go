package mutants

// checkpoints: a resumed restore skips only what is there, and bulk writes keep their order and pace (ADR 0095).
var checkpoints = []Mutant{
	{
		Name:  "checkpoint-is-trusted",
		Bug:   "A resumed restore skips keys that were deleted or lost after its checkpoint.",
		Edits: []Edit{{File: "cluster/backup/stream.go", Old: "digest == saved.Digest", New: "digest == saved.Digest || found"}},
		Suite: []string{"checkpoints"},
	},
	{
		Name:  "checkpoint-before-the-writes",
		Bug:   "A block enters the checkpoint while some of its keys are still in flight.",
		Edits: []Edit{{File: "cluster/backup/round.go", Old: "b.pending.Add(-1) == 0", New: "b.pending.Add(-1) >= 0"}},
		Suite: []string{"checkpoints"},
	},
	{
		Name:  "checkpoint-skips-changed-keys",
		Bug:   "A resumed restore loses a key whose TTL changed after the backup, because it does not read its block.",
		Edits: []Edit{{File: "cluster/backup/stream.go", Old: " || blocks[n].needsBackup", New: ""}},
		Suite: []string{"checkpoints"},
	},
	{
		Name:  "resume-keeps-other-values",
		Bug:   "A resumed restore keeps a key that has another value than the backup.",
		Edits: []Edit{{File: "cluster/backup/leftovers.go", Old: "bytes.Equal(item.Value, value)", New: "bytes.Equal(value, value)"}},
		Suite: []string{"checkpoints"},
	},
	{
		Name:  "import-reorders-a-key",
		Bug:   "An import reads a file at several positions although a key has two records, so the first may win.",
		Edits: []Edit{{File: "cmd/kvctl/internal/ndjson/sections.go", Old: "distinct && !s.irregular", New: "!s.irregular"}},
		Suite: []string{"import-order"},
	},
	{
		Name:  "import-omits-earlier-lines",
		Bug:   "A failed import has not written all lines before the one that it names.",
		Edits: []Edit{{File: "cmd/kvctl/internal/ndjson/pump.go", Old: "p.opts.KeepGoing || !p.opts.Sections.Usable()", New: "true"}},
		Suite: []string{"import-order"},
	},
}
