package mutants

// databases are bugs in the separation of the databases 0 to 15.
var databases = []Mutant{
	{
		Name:  "database-0-unescaped",
		Bug:   "A key of database 0 with the marker is the key of another database (DB1).",
		Edits: []Edit{{File: "internal/database/database.go", Old: "n == 0 && !Marked(key)", New: "n == 0"}},
		Suite: []string{"database-keys"},
	},
	{
		Name:  "database-gap-watched",
		Bug:   "A watch of database 0 covers the other databases (DB3).",
		Edits: []Edit{{File: "internal/database/ranges.go", Old: "{{from, Gap.From}, {Gap.To, to}}", New: "{{from, to}}"}},
		Suite: []string{"database-keys"},
	},
	{
		Name:  "database-gap-ends-slot",
		Bug:   "A scan of database 0 misses the keys behind the other databases (DB3).",
		Edits: []Edit{{File: "raftstore/state/scan/scan.go", Old: "ok && p.db == 0", New: "false"}},
		Suite: []string{"scan"},
	},
	{
		Name:  "database-scan-unconfined",
		Bug:   "A scan returns the keys of all databases (DB3).",
		Edits: []Edit{{File: "node/kvserver/databases.go", Old: "spec.Database = &db", New: ""}},
		Suite: []string{"databases"},
	},
	{
		Name:  "database-key-leased",
		Bug:   "A client caches a translated key, and misses its revocation.",
		Edits: []Edit{{File: "node/kvserver/leases.go", Old: "database.Marked(key)", New: "database.Marked(\"\")"}},
		Suite: []string{"databases"},
	},
	{
		Name:  "database-upgrade-unchecked",
		Bug:   "An upgrade moves an older key into another database (DB4).",
		Edits: []Edit{{File: "node/executor/markedkeys.go", Old: "count > 0", New: "count > 1"}},
		Suite: []string{"databases"},
	},
	{
		Name:  "database-upgrade-skips-shard",
		Bug:   "An upgrade is finished although a shard could not be checked (DB4).",
		Edits: []Edit{{File: "node/executor/markedkeys.go", Old: "\t\t\tif err != nil {", New: "if false {"}},
		Suite: []string{"databases"},
	},
	{
		Name:  "database-permissions-shared",
		Bug:   "The permissions for database 0 apply to every database (DB5).",
		Edits: []Edit{{File: "node/access/gate.go", Old: "[db].of(key)", New: "[0*db].of(key)"}},
		Suite: []string{"redis-databases"},
	},
}
