package mutants

// restores: what makes a restore safe in a live cluster (ADR 0017).
var restores = []Mutant{
	{
		Name: "restore-replays-old-values",
		Bug:  "A restore writes every past value of a key, so applications see them and --if-absent keeps the oldest.",
		Edits: []Edit{{
			File: "cmd/kvctl/internal/backup/restore.go",
			Old:  "last.source == source",
			New:  "last.source >= source",
		}},
		Suite: []string{"restores"},
	},
	{
		Name: "restore-ignores-slots",
		Bug:  "Restoring the slots of one shard overwrites newer keys of its neighbours.",
		Edits: []Edit{{
			File: "cmd/kvctl/internal/backup/restore.go",
			Old:  " && s.Slots.Contains(shardmap.SlotOf(key))",
			New:  "",
		}},
		Suite: []string{"restores"},
	},
}
