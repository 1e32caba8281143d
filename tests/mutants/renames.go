package mutants

// renames: what keeps a renamed collection whole, and the guards for large entries, replies and elements.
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
		Name:  "old-entries-store-large-elements",
		Bug:   "A node stores an element that older replicas refuse (CO1).",
		Edits: []Edit{{File: "internal/collection/budget.go", Old: "size <= maxElementBytes4", New: "size <= MaxElementBytes"}},
		Suite: []string{"elements"},
	},
	{
		Name:  "view-reads-ahead-backward",
		Bug:   "A script that empties a list needs a read for every element.",
		Edits: []Edit{{File: "internal/collection/cache.go", Old: "c.knowsPosition(at-1) || ", New: ""}},
		Suite: []string{"elements"},
	},
	{
		Name:  "expensive-read-has-one-attempt",
		Bug:   "A slow reply never arrives through another node than the leader.",
		Edits: []Edit{{File: "node/executor/lane.go", Old: "l.forwardExpensive(ctx,", New: "l.forwardExpensive(once,"}},
		Suite: []string{"executor"},
	},
	{
		Name:  "large-set-stops-its-watch",
		Bug:   "A watch cannot get past a write that exceeds the client memory.",
		Edits: []Edit{{File: "node/watchhub/stream.go", Old: "s.memory.Limit()/2", New: "s.memory.Limit()"}},
		Suite: []string{"watchhub"},
	},
	{
		Name:  "bulk-entry-before-upgrade",
		Bug:   "A leader proposes an entry that is too large for older replicas to decode.",
		Edits: []Edit{{File: "node/kvserver/collections.go", Old: "kvop.IsBulk(op)", New: "false"}},
		Suite: []string{"renames"},
	},
	{
		Name:  "rename-shows-its-source",
		Bug:   "A watcher sees the name of a key that it may not read.",
		Edits: []Edit{{File: "node/kvserver/renames.go", Old: "WithRename(nil, patch)", New: "WithRename(source, patch)"}},
		Suite: []string{"renames"},
	},
}
