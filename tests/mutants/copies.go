package mutants

// copies: what keeps collections and databases whole in backups, exports and imports.
var copies = []Mutant{
	{
		Name: "old-backup-misreads-collections",
		Bug:  "An older kvctl backs up the pages of a collection as strings (BK4).",
		Edits: []Edit{{
			File: "node/cuts/read.go",
			Old:  "!extended && (item.Collection || ",
			New:  "!extended && (",
		}},
		Suite: []string{"collection-copies"},
	},
	{
		Name: "old-export-omits-databases",
		Bug:  "An older kvctl exports only database 0 and reports success (BK4).",
		Edits: []Edit{{
			File: "node/kvserver/scan.go",
			Old:  "if call.mayBeOldExport(r) {",
			New:  "if false {",
		}},
		Suite: []string{"collection-copies"},
	},
	{
		Name: "old-follower-omits-databases",
		Bug:  "An older kvctl records only the changes of database 0 (BK4).",
		Edits: []Edit{{
			File: "node/kvserver/watch.go",
			Old:  "if w.mayBeOldFollower() {",
			New:  "if false {",
		}},
		Suite: []string{"collection-copies"},
	},
	{
		Name: "old-scan-gets-empty-strings",
		Bug:  "An older client takes a collection in a scan for an empty string.",
		Edits: []Edit{{
			File: "node/kvserver/scan.go",
			Old:  "r.GetAnyType() || spec.KeysOnly",
			New:  "true",
		}},
		Suite: []string{"collection-copies"},
	},
	{
		Name: "manifest-hides-collections",
		Bug:  "A backup with collections has a format that an older kvctl restores as strings (BK4).",
		Edits: []Edit{{
			File: "cluster/backup/create.go",
			Old:  "m.Format += extension\n",
			New:  "",
		}},
		Suite: []string{"backup-ranges"},
	},
	{
		Name: "segment-hides-collections",
		Bug:  "Changes to collections have a format that an older kvctl accepts (BK4).",
		Edits: []Edit{{
			File: "cluster/backup/follow.go",
			Old:  "s.Format += extension\n",
			New:  "",
		}},
		Suite: []string{"collection-copies"},
	},
	{
		Name: "prune-overlooks-extended-indexes",
		Bug:  "Pruning deletes the packs of a large backup that has collections.",
		Edits: []Edit{{
			File: "cluster/backup/prune.go",
			Old:  "m.value.indexed()",
			New:  "m.value.Format == indexedFormat",
		}},
		Suite: []string{"backup-ranges"},
	},
	{
		Name: "restore-ignores-a-delete",
		Bug:  "The last pages of a collection pass for all of it after a client has deleted the first (BK3).",
		Edits: []Edit{{
			File: "cluster/backup/target.go",
			Old:  "!page.Replace || t.IfAbsent",
			New:  "t.IfAbsent",
		}},
		Suite: []string{"collection-copies"},
	},
	{
		Name: "restore-exposes-half-a-collection",
		Bug:  "An interrupted restore leaves a part of a collection that passes for the whole (BK3).",
		Edits: []Edit{{
			File: "cluster/backup/collections.go",
			Old:  "patch.Incomplete || !last",
			New:  "patch.Incomplete && last",
		}},
		Suite: []string{"collection-copies"},
	},
	{
		Name: "export-accepts-half-a-collection",
		Bug:  "An export succeeds without the last pages of a collection (BK3).",
		Edits: []Edit{{
			File: "cmd/kvctl/internal/command/transfer/exportlines.go",
			Old:  "x.open = key",
			New:  "",
		}},
		Suite: []string{"collection-copies"},
	},
	{
		Name: "import-leaves-its-database",
		Bug:  "An import with --database overwrites the keys of the database that its records name.",
		Edits: []Edit{{
			File: "cmd/kvctl/internal/ndjson/placement.go",
			Old:  "*chosen != *r.db",
			New:  "false",
		}},
		Suite: []string{"collection-copies"},
	},
}
