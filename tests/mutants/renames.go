package mutants

// renames: what keeps a renamed collection whole, and large entries away from older replicas.
var renames = []Mutant{
	{
		Name:  "reclaim-trusts-earlier-key",
		Bug:   "A reclaim that was proposed before a rename deletes the elements of the renamed collection (RS5).",
		Edits: []Edit{{File: "raftstore/state/rename.go", Old: "return bytes.Clone(key), err", New: "return append(key[:0:0], earlier...), err"}},
		Suite: []string{"stored-collections"},
	},
	{
		Name:  "rename-discards-its-elements",
		Bug:   "The source of a rename disposes of the elements that its destination now has (RS5).",
		Edits: []Edit{{File: "raftstore/state/rename.go", Old: "from.head, to.head = to.head, from.head", New: ""}},
		Suite: []string{"stored-collections", "queue-sim"},
	},
	{
		Name:  "restore-keeps-overwritten-key",
		Bug:   "A restore mixes a renamed collection with the one that it has replaced (BK3).",
		Edits: []Edit{{File: "cluster/backup/renames.go", Old: "p.from <= version", New: "true"}},
		Suite: []string{"backup-ranges"},
	},
	{
		Name:  "view-forgets-rename-source",
		Bug:   "A script that reads the TTL of a key which it has renamed does not notice a change of it (RP4).",
		Edits: []Edit{{File: "node/resp/command/rename.go", Old: "cmp.Or(e.origin, e)", New: "cmp.Or(e)"}},
		Suite: []string{"renames"},
	},
	{
		Name:  "bulk-entry-before-upgrade",
		Bug:   "A leader proposes an entry that is too large for older replicas to decode.",
		Edits: []Edit{{File: "node/kvserver/collections.go", Old: "kvop.IsBulk(op)", New: "false"}},
		Suite: []string{"renames"},
	},
}
